// Data that a page reads from the node. It is loaded only while a view shows it.
/** @import {Child} from "./dom.js" */
import { reason } from "./api.js";
import { h } from "./dom.js";

let epoch = 0;

export const redraw = () => dispatchEvent(new Event("redraw"));

/** Has all data read again, after a change or with another token. */
export function reload() {
  epoch++;
  redraw();
}

/** @template T */
export class Resource {
  /** @type {T | undefined} */
  #value;
  #loading = false;
  #loaded = { epoch: -1, at: 0 };
  /** Why the last load has failed, or "". */
  error = "";

  /** @param {() => Promise<T>} load @param {number | ((value: T) => number)} seconds after which it is loaded again */
  constructor(load, seconds = Infinity) {
    this.load = load;
    this.seconds = seconds;
  }

  /** Returns the latest value, and starts a load if that is outdated. */
  read() {
    const outdated = this.#loaded.epoch !== epoch || performance.now() - this.#loaded.at > 1000 * this.#lifetime();
    if (outdated && !this.#loading) this.#refresh();
    return this.#value;
  }

  #lifetime() {
    const afterError = 5;
    if (this.#value === undefined) return afterError;
    return typeof this.seconds === "number" ? this.seconds : this.seconds(this.#value);
  }

  async #refresh() {
    const began = epoch;
    this.#loading = true;
    try {
      [this.#value, this.error] = [await this.load(), ""];
    } catch (error) {
      [this.#value, this.error] = [undefined, reason(error)];
    }
    [this.#loading, this.#loaded] = [false, { epoch: began, at: performance.now() }];
    redraw();
  }

  /** @param {(value: T) => Child[]} view */
  show(view) {
    const value = this.read();
    if (value !== undefined) return h("div", { class: "loaded" }, ...view(value));
    return h("p", { class: this.error ? "empty bad" : "empty", "aria-busy": String(!this.error) }, this.error || "Loading…");
  }
}
