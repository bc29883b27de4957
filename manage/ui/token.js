// Asks for the management token, once for all pages and actions.
import { hasToken, json, reason, request, useToken } from "./api.js";
import { byId, h, render } from "./dom.js";
import { reload, Resource } from "./resource.js";
import { button, valuesOf } from "./widgets.js";

const dialog = byId("login", HTMLDialogElement);
const form = byId("login-form", HTMLFormElement);

// Under a path prefix, the application's own pages may share the origin, and could read a stored token.
byId("login-remember", HTMLInputElement).defaultChecked = location.pathname.startsWith("/ui/");

/** What the node allows. @type {Resource<{hasToken: boolean, allowRepairs: boolean, readOnly: boolean}>} */
export const access = new Resource(() => json("access"), 60);

export const isReadOnly = () => access.read()?.hasToken === false;

form.onsubmit = async (event) => {
  event.preventDefault();
  const { token, remember } = valuesOf(form);
  try {
    await request("access", {}, token.trim());
    useToken(token.trim(), Boolean(remember));
    dialog.close();
    reload();
  } catch (error) {
    render("login-error", reason(error));
  }
};
dialog.onclose = () => dialog.open || form.reset();
byId("login-close", HTMLElement).onclick = () => dialog.close();

/** Asks for the token unless it is known, and reports whether it is known afterwards. */
export async function unlock() {
  if (hasToken()) return true;
  render("login-error");
  dialog.showModal();
  await new Promise((resolve) => dialog.addEventListener("close", resolve, { once: true }));
  return hasToken();
}

function lock() {
  useToken("", false);
  location.reload(); // drops all data that the token has shown
}

export function tokenButton() {
  if (isReadOnly()) return h("small", {}, "Read-only");
  return hasToken() ? button("Lock", lock) : button("Unlock", unlock);
}

/** Offers to unlock, unless the token is known. @param {string} what a plural, such as "Arguments" */
export const tokenNotice = (what) =>
  !hasToken() && h("p", { class: "notice" }, `${what} need the management token.`, isReadOnly() ? " This node has none." : button("Unlock", unlock));
