// A shell in a container: xterm.js on the channels of the exec protocol.
import { ref, shallowRef, watch } from "../lib/vue.js";
import { el, h, loadStyle } from "../dom.js";
import { start } from "../gateway.js";
import { KINDS, apiPath } from "../kinds.js";
import { route } from "../place.js";
import { useContainerChoice } from "../pods.js";
import { button, checkbox, emptyState, placeholder } from "../widgets.js";

const [STDIN, STDOUT, STDERR, OUTCOME, RESIZE] = [0, 1, 2, 3, 4];
// The terminal speaks UTF-8. In the C locale, which most images have, a line editor takes those bytes for Meta keys.
const COMMAND = ["sh", "-c", `
export TERM=xterm-256color
case "\${LC_ALL:-\${LC_CTYPE:-$LANG}}" in
  "" | C | POSIX) export LC_CTYPE=C.UTF-8; [ -z "$LC_ALL" ] || export LC_ALL=C.UTF-8 ;;
esac
stty iutf8 2>/dev/null
if command -v bash >/dev/null; then exec bash; else exec sh; fi`];

async function openTerminal(element, screenReaderMode, signal) {
  const [{ Terminal, FitAddon }] = await Promise.all([import("../lib/xterm/index.js"), loadStyle("lib/xterm/xterm.css")]);
  signal.throwIfAborted();
  const { fontFamily, backgroundColor: background, color: foreground } = getComputedStyle(element);
  // A container's output may not open links in the user's browser.
  const terminal = new Terminal({ fontFamily, fontSize: 13, screenReaderMode, theme: { background, foreground }, minimumContrastRatio: 4.5, linkHandler: { activate() {} } });
  const fit = new FitAddon(), resizes = new ResizeObserver(() => fit.fit());
  terminal.loadAddon(fit);
  terminal.attachCustomKeyEventHandler((event) => !(event.key === "Tab" && event.shiftKey)); // the keyboard's way out
  terminal.open(element);
  fit.fit();
  resizes.observe(element);
  signal.addEventListener("abort", () => (resizes.disconnect(), terminal.dispose()));
  return terminal;
}

/** Run a shell on the terminal until it exits or `signal` aborts. Return the server's message if it failed. */
async function run(terminal, { namespace, name }, container, signal) {
  const params = { container, command: COMMAND, stdin: "true", stdout: "true", tty: "true" };
  let outcome = "";
  await start("exec", { path: apiPath(KINDS.Pod, namespace, name, "exec"), params }, {
    signal,
    onStart(write) {
      const resize = () => write(RESIZE, JSON.stringify({ Width: terminal.cols, Height: terminal.rows }));
      terminal.onData((typed) => write(STDIN, typed));
      terminal.onResize(resize);
      resize();
    },
    onData(bytes) {
      if (bytes[0] === STDOUT || bytes[0] === STDERR) terminal.write(bytes.subarray(1));
      else if (bytes[0] === OUTCOME) outcome += new TextDecoder().decode(bytes.subarray(1));
    },
  });
  return outcome && JSON.parse(outcome).message;
}

/** The visit to a route in which a shell last opened by itself. That happens once, or typing could go on in another pod. */
let visit;

export const ShellPanel = {
  props: ["kind", "object"],
  setup(props) {
    const { source, chosen, controls } = useContainerChoice(props);
    const [target, element, screenReader] = [shallowRef(), ref(), ref(false)];
    const ended = ref(visit === route.value ? "The shell has ended." : "");
    let terminal;

    const open = () => chosen.value.length && (target.value = { ...chosen.value[0] });
    watch(chosen, () => !target.value && !ended.value && open() && (visit = route.value), { immediate: true });

    watch([element, target], async (_now, _before, onCleanup) => {
      const stop = new AbortController();
      onCleanup(() => stop.abort());
      if (!element.value || !target.value) return;
      const { pod, container } = target.value;
      ended.value = "";
      let message;
      try {
        terminal = await openTerminal(element.value, screenReader.value, stop.signal);
        if (!element.value.parentElement.parentElement.querySelector("select:focus")) terminal.focus();
        message = await run(terminal, pod.metadata, container, stop.signal);
      } catch (error) {
        message = error.message;
      }
      if (!stop.signal.aborted) ended.value = message ? `The shell has ended: ${message}` : "The shell has ended.";
    }, { flush: "post" });
    watch(screenReader, (on) => terminal && (terminal.options.screenReaderMode = on));

    return () => {
      const shown = target.value ?? chosen.value[0];
      if (!shown) return el("div.card", placeholder(source.value, "pods") ?? emptyState("terminal", "It has no pods"));
      return h("section.card", { "aria-label": "Shell" },
        el("div.toolbar", controls([shown], open), checkbox("Screen reader mode", screenReader), el("span.spacer"),
          el("span.muted", el("kbd", "Shift"), " ", el("kbd", "Tab"), " leaves the terminal"), button("refresh", "New shell", open, { disabled: !chosen.value.length })),
        h("div", { role: "status" }, ended.value && el("p.banner", ended.value)),
        el("div.console.shell", h("div", { ref: element })));
    };
  },
};
