// The dialog that confirms an action. One with a preview can be confirmed only for the values that were previewed.
/** @import {Child} from "./dom.js" */
import { reason } from "./api.js";
import { byId, h, render } from "./dom.js";
import { reload } from "./resource.js";
import { access, isReadOnly, unlock } from "./token.js";
import { button, valuesOf } from "./widgets.js";

/**
 * A job's signal is aborted when the dialog is closed. preview returns the label of the confirming button, or ""
 * if there is nothing to confirm. It runs when the dialog opens, unless needsInput is set.
 * @typedef {{values: Record<string, string>, signal: AbortSignal, show: (...children: Child[]) => void}} Job
 * @typedef {{label: string, subject: string, effect: string, danger?: boolean, needsInput?: boolean,
 *   fields?: () => Child[] | Promise<Child[]>, preview?: (job: Job) => Promise<string>,
 *   run?: (job: Job) => Promise<{message?: string} | void>}} Action
 */

const dialog = byId("dialog", HTMLDialogElement);
const form = byId("action", HTMLFormElement);
const fields = byId("fields", HTMLFieldSetElement);
const confirm = byId("confirm", HTMLButtonElement);
const close = byId("close", HTMLButtonElement);

/** The job that may use the dialog. */
let current = new AbortController();

close.onclick = () => dialog.close();
dialog.onclose = () => dialog.open || current.abort();

// The same button previews and then confirms, so neither a held key nor the second click of a double click may press it.
dialog.onkeydown = (event) => {
  if (event.repeat && event.key === "Enter" && !(event.target instanceof HTMLTextAreaElement)) event.preventDefault();
};
confirm.onclick = (event) => {
  if (event.detail > 1) event.preventDefault();
};

/**
 * Runs one stage of an action in place of any other, and shows its error.
 * @template T @param {(job: Job) => Promise<T>} work @param {(result: T) => void} then is called if the stage still has the dialog
 */
async function stage(work, then) {
  current.abort();
  current = new AbortController();
  const { signal } = current;
  /** @type {Job} */
  const job = { values: valuesOf(form), signal, show: (...children) => signal.aborted || render("outcome", ...children) };
  confirm.ariaDisabled = "true"; // a disabled button would lose the focus
  try {
    const result = await work(job);
    if (!signal.aborted) then(result);
  } catch (error) {
    job.show(h("p", { class: "bad" }, reason(error)));
  }
  if (!signal.aborted) [confirm.ariaDisabled, fields.disabled] = [null, false];
}

/** @param {string} label @param {boolean} danger @param {() => void} submit */
function offer(label, danger, submit) {
  Object.assign(confirm, { textContent: label, className: danger ? "primary danger" : "primary", hidden: false, ariaDisabled: null });
  form.onsubmit = (event) => {
    event.preventDefault();
    if (!confirm.ariaDisabled) submit();
  };
}

/** @param {Action} action */
function execute({ run }) {
  stage(async (job) => {
    fields.disabled = true;
    const answer = await run?.(job).finally(reload);
    if (answer) job.show(h("p", { class: "good" }, answer.message ?? "Done"));
  }, () => {
    close.focus();
    fields.hidden = confirm.hidden = true;
  });
}

/** Offers the first step of an action for the values as they are now. @param {Action} action */
function begin(action) {
  const { preview, danger = false } = action;
  /** @param {string} label */
  const offerToRun = (label) => label && offer(label, danger, () => execute(action));
  current.abort();
  render("outcome");
  if (preview) offer("Preview", false, () => stage(preview, offerToRun));
  else offerToRun(action.label);
}

/** @param {Action} action */
export async function ask(action) {
  const unlocked = !isReadOnly() && await unlock();
  if (!unlocked) return;
  render("title", `${action.label} ${action.subject}`);
  render("effect", action.effect);
  render("fields");
  render("outcome");
  Object.assign(fields, { hidden: false, disabled: false, oninput: () => begin(action) });
  confirm.hidden = true;
  dialog.showModal();
  await stage(async () => (await action.fields?.()) ?? [], (children) => {
    render("fields", ...children);
    begin(action);
    const first = fields.elements.item(0);
    if (first instanceof HTMLElement) first.focus();
    if (action.preview && !action.needsInput) form.requestSubmit();
  });
}

/** @param {Action} action @param {string} refusal why the action is not possible, if it is not */
export function actionButton(action, refusal = "") {
  const title = isReadOnly() ? "This node has no token, so it is read-only." : access.read()?.readOnly ? "This token can only read." : refusal;
  return button(action.label, () => ask(action), { "aria-label": `${action.label} ${action.subject}`, title: title || false, disabled: title !== "" });
}
