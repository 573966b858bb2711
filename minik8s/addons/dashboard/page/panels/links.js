// Links that open an application: its own addresses, and a port that `mk8s dashboard` forwards to its pods.
import { shallowReactive } from "../lib/vue.js";
import { notify } from "../dialogs.js";
import { el, h, icon } from "../dom.js";
import { start } from "../gateway.js";
import { backends } from "../graph.js";
import { KINDS, apiPath } from "../kinds.js";
import { can } from "../live.js";
import { button, card } from "../widgets.js";
import { podSpecOf } from "./containers.js";

/** The forwarded ports, as `{origin, stop}`. They stay open until stopped, or until this page closes. */
const forwards = shallowReactive(new Map());

const isTcp = ({ protocol = "TCP" }) => protocol === "TCP";
const schemeOf = (port, ...hints) => ([443, 8443].includes(port) || hints.some((hint) => /^https/i.test(hint ?? "")) ? "https" : "http");
const hostsOf = ({ status }) => (status?.loadBalancer?.ingress ?? []).map(({ ip, hostname }) => (ip?.includes(":") ? `[${ip}]` : (ip ?? hostname)));
/** Return the port that stands in for a load balancer's on the machine, or else that port itself. */
const onMachine = ({ metadata }, port) => metadata.annotations?.["minik8s.io/stand-in-ports"]?.match(`(?:^|,)${port}=(\\d+)`)?.[1] ?? port;
const external = (href) => h("a", { href, target: "_blank", rel: "noopener noreferrer" }, href, icon("open_in_new"));

/** Return an Ingress rule's URLs: none if it has neither a host nor an address. */
function ruleUrls(ingress, { host, path }) {
  const name = host === "*" ? hostsOf(ingress)[0] : host.replace("*", "www");
  const secure = ingress.spec.tls?.some(({ hosts = [] }) => hosts.includes(host));
  const ports = ingress.status?.loadBalancer?.ingress?.[0]?.ports ?? []; // HTTP's and then HTTPS's, unless they are 80 and 443
  const authority = (index) => (ports[index] ? `${name}:${ports[index].port}` : name);
  return name ? ["http", ...(secure ? ["https"] : [])].map((scheme, index) => `${scheme}://${authority(index)}${path}`) : [];
}

/** Return each way in as `{title, urls, path, port, scheme, suffix}`: `path` and `port` say what to forward to. */
function entrances(kind, object) {
  const { namespace, name } = object.metadata, own = apiPath(kind, namespace, name);
  if (kind === KINDS.Ingress) {
    return backends(object).map(({ host, path, service }) => {
      const suffix = path.match(/^\/[^(*^$[]*/)?.[0] ?? "/", port = service.port.name ?? service.port.number; // without a pattern's tail
      const urls = ruleUrls(object, { host, path: suffix });
      return { title: `${path} → ${service.name}:${port}`, urls, path: apiPath(KINDS.Service, namespace, service.name), port, scheme: schemeOf(port, service.port.name), suffix };
    });
  }
  const service = kind === KINDS.Service;
  const ports = service ? (object.spec.ports ?? []) : podSpecOf(kind, object).containers.flatMap((container) => container.ports ?? []);
  return ports.filter(isTcp).map(({ containerPort, port = containerPort, name: portName, appProtocol }) => {
    const scheme = schemeOf(port, portName, appProtocol), urls = service ? hostsOf(object).map((host) => `${scheme}://${host}:${onMachine(object, port)}/`) : [];
    return { title: `Port ${port}${portName ? ` (${portName})` : ""}`, urls, path: (!service || object.spec.selector) && own, port, scheme, suffix: "/" };
  });
}

async function forward(key, { path, port, scheme, suffix }) {
  if (forwards.has(key)) return;
  const stop = new AbortController();
  forwards.set(key, { stop });
  function onData(bytes) {
    const origin = `${scheme}://127.0.0.1:${new TextDecoder().decode(bytes)}`;
    forwards.set(key, { origin, stop });
    open(origin + suffix, "_blank", "noopener,noreferrer");
  }
  await start("forward", { path, port: `${port}` }, { signal: stop.signal, onData }).catch((error) => notify(error.message));
  forwards.delete(key);
}

/** Return the card with the links into an Ingress, a Service, a Pod or a workload, or nothing if it has no port. */
export function links(kind, object) {
  const found = entrances(kind, object);
  if (!found.length) return "";
  const allowed = can("create", KINDS.Pod, { namespace: object.metadata.namespace }, "portforward");
  function row(entrance) {
    const { title, urls, path, port, suffix } = entrance, key = `${path}:${port}`, { origin, stop } = forwards.get(key) ?? {};
    return el("li",
      el("div", el("p.muted", title), [...urls, ...(origin ? [origin + suffix] : [])].map((url) => el("p", external(url)))),
      origin
        ? button("stop", "Stop forwarding", () => stop.abort())
        : allowed && path && button("open_in_new", "Open by port-forward", () => forward(key, entrance)));
  }
  const named = kind === KINDS.Ingress && backends(object).some(({ host }) => host !== "*") && hostsOf(object)[0];
  return card("Open the application", named && el("span.muted", `A host name must resolve to ${named}, as by a line in /etc/hosts`), el("ul.rows.links", found.map(row)));
}
