// An editor, on CodeMirror, and the texts that the user has typed but not yet sent.
import { onBeforeUnmount, onMounted, ref, shallowReactive, shallowRef, watch } from "./lib/vue.js";
import { el, h } from "./dom.js";
import { dark } from "./place.js";
import { emptyState, placeholder } from "./widgets.js";

/** Texts that are not sent, as `{edited, opened, uid}`. They outlast a visit to another view, and their object. */
export const drafts = shallowReactive(new Map());
addEventListener("beforeunload", (event) => drafts.size && event.preventDefault());

/** The key in `drafts` of the view that creates objects, and that of an object's edit. */
export const NEW = "new";
export const draftKey = (kindId, { namespace, name }) => `${kindId}/${namespace ?? ""}/${name}`;

/** Create an editor in `parent`. Return functions to replace its text, go to a line, set its mode and destroy it. */
async function openEditor(parent, language, onEdit) {
  const { EditorView, EditorState, Compartment, Transaction, basicSetup, languages, themes } = await import("./lib/codemirror/index.js");
  const syntax = await languages.find(({ name }) => name === language).load(), mode = new Compartment();
  const typed = (update) => update.docChanged && !update.transactions.some((change) => change.annotation(Transaction.remote));
  const light = language === "YAML" ? themes.githubLight : []; // its colour for Python's constants has too little contrast
  const view = new EditorView({
    parent,
    extensions: [
      basicSetup, syntax, mode.of([]),
      EditorView.contentAttributes.of({ "aria-label": language, tabindex: "0" }),
      EditorView.updateListener.of((update) => typed(update) && onEdit(update.state.doc.toString())),
    ],
  });
  return {
    show(text) {
      const old = view.state.doc.toString();
      if (text === old) return;
      // Replacing only what differs keeps the cursor and the scroll position.
      let [from, tail] = [0, 0];
      while (old[from] === text[from]) from++;
      while (tail < Math.min(old.length, text.length) - from && old.at(-1 - tail) === text.at(-1 - tail)) tail++;
      const changes = { from, to: old.length - tail, insert: text.slice(from, text.length - tail) };
      view.dispatch({ changes, annotations: [Transaction.remote.of(true), Transaction.addToHistory.of(false)] });
    },
    goTo(line) {
      const anchor = view.state.doc.line(line).from;
      view.dispatch({ selection: { anchor }, effects: EditorView.scrollIntoView(anchor, { y: "start", yMargin: 60 }) });
    },
    setMode: (isDark, editable) =>
      view.dispatch({ effects: mode.reconfigure([isDark ? themes.githubDark : light, EditorState.readOnly.of(!editable)]) }),
    destroy: () => view.destroy(),
  };
}

/** Shows `text`, and passes each version that the user types to `change`. `language` is YAML unless it is given. It opens at `line`. */
export const Editor = {
  props: ["text", "editable", "change", "language", "line"],
  setup(props) {
    const [element, editor, failure] = [ref(), shallowRef(), ref()];
    let unmounted = false;
    onMounted(async () => {
      editor.value = await openEditor(element.value, props.language ?? "YAML", (edited) => props.change(edited)).catch((error) => void (failure.value = error));
      if (unmounted) editor.value?.destroy();
    });
    onBeforeUnmount(() => ((unmounted = true), editor.value?.destroy()));
    watch([editor, () => props.text], () => editor.value?.show(props.text));
    watch(editor, () => props.line && editor.value.goTo(props.line), { flush: "post" }); // once it has its text, and is visible
    watch([editor, dark, () => props.editable], () => editor.value?.setMode(dark.value, props.editable));
    return () => el("div",
      failure.value ? emptyState("cloud_off", "Cannot load the editor", failure.value.message, el("br"), "Reload the page.") : (placeholder({ loaded: editor.value }, "the editor") ?? ""),
      h("div.editor", { key: "editor", ref: element, hidden: !editor.value }));
  },
};
