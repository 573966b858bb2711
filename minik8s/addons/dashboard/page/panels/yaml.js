// An object's YAML. An edit is checked by a dry run, and shown as a diff, with its conflicts, before it is applied.
import { computed, onBeforeUnmount, ref, shallowRef } from "../lib/vue.js";
import { confirm, notify } from "../dialogs.js";
import { el, h, icon } from "../dom.js";
import { Editor, NEW, draftKey, drafts } from "../editor.js";
import { call } from "../gateway.js";
import { KINDS, apiPath } from "../kinds.js";
import { can, poll } from "../live.js";
import { button, diffView, placeholder } from "../widgets.js";

const FIELDS_NAMED = 5;

const conflictView = (conflicts) =>
  h("div.failure.conflicts", { role: "alert" },
    el("strong", "Conflict: somebody else has changed what you edited."),
    el("ul", conflicts.map((conflict) => el("li", conflict))),
    el("p", "To keep their change, cancel, and put it into your text."));

/** Show the diff that the dry run of a draft gave, and apply it if the user agrees. */
function review(path, name, { opened, edited }, tried, onApplied) {
  const result = shallowRef(tried);
  if (!result.value.diff.length) return notify("This edit changes nothing");
  const conflicting = () => result.value.conflicts.length > 0;
  confirm({
    title: `Apply these changes to ${name}?`,
    get verb() { return conflicting() ? "Overwrite their change" : "Apply"; },
    get danger() { return conflicting(); },
    wide: true,
    body: () => [
      conflicting() ? conflictView(result.value.conflicts) : el("p.muted", "The API server accepted them in a dry run. The diff includes its defaults and admission."),
      diffView(result.value.diff),
    ],
    async run() {
      result.value = await call("apply", { path, opened, edited, reviewed: result.value.diff, accepted: result.value.conflicts });
      if (!result.value.applied) throw new Error("The object has changed meanwhile, and so has the diff. Nothing was applied: review it again.");
      await onApplied();
      return `Applied the changes to ${name}`;
    },
  });
}

/** Return a sentence about what has happened to the object since the draft was begun, or "". */
function news(path, { uid, resourceVersion }, draft) {
  if (uid !== draft.uid) return "This object was deleted and created again while you were editing. Your text is kept.";
  const fields = poll(`changed ${path} ${draft.opened}`, 60, () => call("changed", { path, opened: draft.opened }), resourceVersion).value ?? [];
  const more = fields.length > FIELDS_NAMED ? ` and ${fields.length - FIELDS_NAMED} more` : "";
  return fields.length ? `Changed by somebody else since you began: ${fields.slice(0, FIELDS_NAMED).join(", ")}${more}. The review shows any conflict with your edit.` : "";
}

const banner = (message) => h("div", { role: "status" }, message && el("p.banner", icon("sync_problem"), message));

export const YamlPanel = {
  props: ["kind", "object"],
  setup(props) {
    const { metadata } = props.object, path = apiPath(props.kind, metadata.namespace, metadata.name), key = draftKey(props.kind.id, metadata);
    const [failure, busy] = [ref(""), ref(false)];
    let left = false;
    onBeforeUnmount(() => (left = true));
    const load = () => call("yaml", { path });
    const live = computed(() => poll(`yaml ${metadata.uid} ${path}`, 60, load, props.object.metadata.resourceVersion));
    const draft = computed(() => drafts.get(key));

    function change(edited) {
      const { opened, uid } = draft.value ?? { opened: live.value.value, uid: metadata.uid };
      if (edited === opened) drafts.delete(key);
      else drafts.set(key, { opened, uid, edited });
    }

    async function onApplied() {
      live.value.value = await load().catch(() => live.value.value); // the edit is stored; the poll tries again
      drafts.delete(key);
    }

    async function onReview() {
      const sent = draft.value;
      [failure.value, busy.value] = ["", true];
      const tried = await call("review", { path, opened: sent.opened, edited: sent.edited }).catch((error) => void (failure.value = error.message));
      busy.value = false;
      if (tried && !left && draft.value === sent) review(path, metadata.name, sent, tried, onApplied);
    }

    return () => {
      const allowed = can("patch", props.kind, metadata), editable = Boolean(allowed);
      const note = draft.value ? "Edited. Nothing changes until you have reviewed the diff." : editable ? "Follows the cluster until you type." : allowed === false && "You may read this object, but not change it.";
      return h("section.card", { "aria-label": "YAML" },
        el("div.toolbar", el("span.muted", note, props.kind === KINDS.Secret && " Values are hidden: reveal one in the Summary, or set one under stringData."), el("span.spacer"), editable && [
          button("undo", "Discard", () => (drafts.delete(key), (failure.value = "")), { disabled: !draft.value }),
          button("difference", "Review changes", onReview, { class: "primary", disabled: !draft.value, "aria-busy": busy.value }),
        ]),
        banner(draft.value ? news(path, props.object.metadata, draft.value) : ""),
        h("div", { role: "alert" }, failure.value && el("p.failure", failure.value)),
        (!draft.value && placeholder(live.value, "the YAML")) || h(Editor, { key: "editor", text: draft.value?.edited ?? live.value.value, editable, change }));
    };
  },
};

/** Return the editor for a draft whose object no longer exists, or undefined if there is no such draft. */
export function orphanedDraft(key) {
  const draft = drafts.get(key);
  if (!draft) return undefined;
  function recreate() {
    drafts.set(NEW, { edited: [drafts.get(NEW)?.edited, draft.edited].filter(Boolean).join("\n---\n") });
    drafts.delete(key);
    location.hash = "#/create";
  }
  return h("section.card", { "aria-label": "YAML" },
    el("div.toolbar", el("span.spacer"), button("undo", "Discard", () => drafts.delete(key)), button("add", "Create it again", recreate, { class: "primary" })),
    banner("This object was deleted while you were editing. Your text is kept here."),
    h(Editor, { text: draft.edited, editable: true, change: (edited) => drafts.set(key, { ...draft, edited }) }));
}
