/** The outcomes of the user's actions, each from its click until a later action on the same subject replaces it. */
import { h } from "../../../view/pictures/markup.ts";
import { button } from "./controls.js";
import { update } from "./state.js";

/**
 * `subject` identifies what the action has used or changed, and `title` names the action for the user.
 * @typedef {{ subject: string, title: string, isRead?: boolean }} Action
 */
/**
 * How an action has ended. `advice` is about the controls, so it holds only while they show the subject.
 * @typedef {{ text: string, look: string, advice?: string, trace?: import("./state.js").Step[] }} Receipt
 */
/** @typedef {Action & { receipt?: Receipt }} Outcome An action that still waits has no receipt. */

export class Outcomes {
  /**
   * The latest first.
   * @type {Outcome[]}
   */
  #all = [];
  #successesMax;

  /** @param {number} successesMax how many outcomes to keep, besides the failures and the actions that wait */
  constructor(successesMax) {
    this.#successesMax = successesMax;
  }

  /**
   * Shows that an action waits. Returns the function that shows how it has ended.
   * @type {(action: Action) => (receipt: Receipt) => void}
   */
  begin(action) {
    this.#all.unshift(action);
    this.forget(action.subject);
    return (receipt) => {
      // Let a read replace only reads. Otherwise it would hide a write that has failed while the read waited.
      const isReplaced = (/** @type {Outcome} */ other) =>
        other.receipt !== undefined && other.subject === action.subject && (other.isRead || !action.isRead);
      const all = [
        { ...action, receipt },
        ...this.#all.filter((each) => each !== action && !isReplaced(each)),
      ];
      const surplus = all.filter((each) => each.receipt && each.receipt.look !== "bad").slice(
        this.#successesMax,
      );
      this.#all = all.filter((each) => !surplus.includes(each));
      update({});
    };
  }

  /**
   * Removes the outcomes of the actions that have ended, for one subject or for all.
   * @param {string} [subject]
   */
  forget(subject) {
    this.#all = this.#all.filter((each) => !each.receipt || each.subject !== (subject ?? each.subject));
    update({});
  }

  /** @param {string} subject */
  latestOf(subject) {
    return this.#all.find((each) => each.subject === subject);
  }

  /** @param {string} [shownSubject] the subject that the controls show */
  list(shownSubject = "") {
    const shown = this.latestOf(shownSubject);
    const lines = this.#all.map((each) => {
      const { text = "waiting…", look = "note", advice = "" } = each.receipt ?? {};
      const isShown = each === shown;
      return h("p", { id: isShown && "receipt", class: look }, `${each.title}: ${text}`, isShown && advice);
    });
    const hasEnded = this.#all.some(({ receipt }) => receipt);
    return h(
      "div.outcomes",
      {},
      h("div", { role: "log", "aria-label": "Outcomes" }, lines),
      hasEnded && button("Dismiss", () => this.forget(), { class: "link" }),
    );
  }
}
