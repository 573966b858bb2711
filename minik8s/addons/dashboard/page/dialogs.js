// Confirmations, on the browser's own <dialog>, which traps and restores the focus; and notices of success.
import { ref, shallowReactive, shallowRef } from "./lib/vue.js";
import { el, h, icon } from "./dom.js";
import { button, placeholder } from "./widgets.js";

const UNANSWERED = "There was no answer, so the change may still happen";
const [current, notice] = [shallowRef(), ref("")];
let noticeTimer;

/** Show a short message, and announce it to screen readers. */
export function notify(message) {
  notice.value = message;
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => (notice.value = ""), 5000 + 50 * message.length);
}

/**
 * Open a dialog `{title, load(), body(value), verb, danger, wide, run(form data, value), stop()}`, unless one is open.
 * `value` is the result of `load`, if there is one. The dialog closes when `run` resolves with a notice, and stays open to
 * show what `run` throws. Without `verb` and `run`, it only shows its body.
 * With `stop`, closing it stops `run`, and it stays open with the result. Any other `run` cannot be taken back.
 */
export function confirm(dialog) {
  if (document.querySelector("dialog[open]")) return;
  const state = shallowReactive({ dialog, key: Symbol(), loaded: !dialog.load, value: undefined, busy: false, failure: "", result: "" });
  current.value = state;
  dialog.load?.().then((value) => Object.assign(state, { value, loaded: true }), (error) => (state.failure = error.message));
}

const close = () => document.querySelector("dialog")?.close();
addEventListener("hashchange", close); // a dialog belongs to the view that opened it

async function submit(state, form) {
  const { run, stop } = state.dialog;
  Object.assign(state, { busy: true, failure: "" });
  try {
    const result = await run(new FormData(form), state.value);
    if (stop && state === current.value) state.result = result;
    else notify(result), form.parentElement?.close();
  } catch (error) {
    state.failure = error.code === 0 ? `${UNANSWERED}: ${error.message}` : error.message;
    if (state !== current.value) notify(`${state.dialog.verb} failed. ${state.failure}`);
  }
  state.busy = false;
}

function dialog(state) {
  const { dialog: { title, body, verb, danger, wide, stop }, key, loaded, value, busy, failure, result } = state;
  const offered = Boolean(verb) && loaded && !result;
  const leave = busy && stop ? "Stop" : verb && !busy && !result && !failure.startsWith(UNANSWERED) ? "Cancel" : "Close";
  const onClose = () => (state === current.value && (current.value = undefined), stop?.());
  const onSubmit = (event) => (event.preventDefault(), offered && !state.busy && submit(state, event.target));
  return h("dialog", { key, class: { wide }, "aria-labelledby": "dialog-title", onVnodeMounted: (node) => node.el.showModal(), onClose },
    h("form", { onSubmit },
      h("h2", { id: "dialog-title" }, title),
      el("div.body", loaded ? body(value) : !failure && placeholder({}, "the current state")),
      failure && h("p.failure", { role: "alert" }, failure),
      (result || (busy && !stop)) && h("p", { role: "status" }, result || "Sent. Closing this dialog does not take it back."),
      el("div.tools",
        button("", leave, close),
        offered && h("button.button", { type: "submit", class: danger ? "danger" : "primary", "aria-busy": busy }, verb))));
}

export const Dialogs = () =>
  el("div", current.value ? dialog(current.value) : "", h("div.notices", { role: "status" }, notice.value && el("p", icon("info"), notice.value)));
