// Creates objects from YAML that the user types or pastes.
import { ref } from "../lib/vue.js";
import { el, h } from "../dom.js";
import { Editor, NEW, drafts } from "../editor.js";
import { call } from "../gateway.js";
import { poll } from "../live.js";
import { namespace, session } from "../place.js";
import { badge, button, card, heading, referenceLink } from "../widgets.js";

const change = (edited) => (edited ? drafts.set(NEW, { edited }) : drafts.delete(NEW));

const outcome = (result) =>
  el("li", el("div", referenceLink(result), el("p.muted", result.error || result.namespace)), badge(result.error ? ["bad", "Not created"] : ["ok", "Created"]));

const target = () => namespace.value || session.namespace;
const request = () => ({ text: drafts.get(NEW)?.edited ?? "", namespace: target() });

export default {
  setup() {
    const [results, failure, busy] = [ref([]), ref(""), ref(false)];

    async function create() {
      const { edited: text } = drafts.get(NEW);
      [results.value, failure.value, busy.value] = [[], "", true];
      try {
        results.value = await call("create", { text, namespace: target() });
        if (results.value.every(({ error }) => !error) && drafts.get(NEW)?.edited === text) drafts.delete(NEW);
      } catch (error) {
        failure.value = error.code === 0 ? `There was no answer, so some objects may have been created: ${error.message}` : error.message;
      }
      busy.value = false;
    }

    return () => {
      const refusal = poll("may create", 30, () => call("mayCreate", request()), JSON.stringify(request())).value;
      return el("div.stack",
        heading("Create from YAML", `Objects that name no namespace go into ${target()}`),
        results.value.length > 0 && card("Result", "", h("ul.rows.results", { "aria-live": "polite" }, results.value.map(outcome))),
        h("section.card", { key: "editor", "aria-label": "YAML" },
          el("div.toolbar", el("span.muted", "Separate objects with ", el("code", "---"), ". An object that exists is left as it is."), el("span.spacer"),
            button("add", "Create", create, { class: "primary", disabled: busy.value || Boolean(refusal) || !drafts.has(NEW) })),
          h("div", { role: "alert" }, (refusal || failure.value) && el("p.failure", refusal || failure.value)),
          h(Editor, { text: drafts.get(NEW)?.edited ?? "", editable: true, change })));
    };
  },
};
