/** Connects the player to the page. The rest of the playground knows no browser, and also runs on Deno. */
import { draw, listenForPicks } from "../../view/pictures/draw.js";
import { Player } from "../player.ts";
import { screen } from "../screen.ts";

/** The time between two updates of the page's URL without a click, because browsers limit how often it may change. */
const LINK_MS = 350;
/** The most real time that one frame counts. So after a longer gap, as in a hidden tab, the run does not jump ahead. */
const GAP_MS_MAX = 100;

const root = document.getElementById("root");
const manual = document.querySelector("dialog");
const stillness = matchMedia("(prefers-reduced-motion: reduce)");
let link = location.hash.slice(1);
let linkedMs = 0;
let drawnMs = 0;
let seenNews = [];

const player = new Player(
  {
    get prefersStill() {
      return stillness.matches;
    },
    nowMs: () => performance.now(),
    setLink(next) {
      if (next === link || location.hash.slice(1) !== link || performance.now() - linkedMs < LINK_MS) return;
      try {
        history.replaceState(null, "", `#${next}`);
      } catch {
        // Safari throws after too many changes. A later frame tries again.
      }
      link = location.hash.slice(1);
      linkedMs = performance.now();
    },
    keepLink: () => history.pushState(null, "", `#${link}`),
    openManual(page, heading) {
      manual.lastElementChild.replaceChildren(
        document.getElementById(`manual_${page}`).content.cloneNode("deep"),
      );
      manual.showModal();
      manual.querySelector(`#${heading}`).scrollIntoView();
    },
  },
  link,
  { isReload: performance.getEntriesByType("navigation")[0]?.type === "reload" },
);

/** Scrolls to what has just appeared with `data-news`, because on a phone it may be far from the click. */
function showNews() {
  const news = [...root.querySelectorAll("[data-news]")];
  news.find(({ dataset }) => !seenNews.includes(dataset.news))?.scrollIntoView({ block: "nearest" });
  seenNews = news.map(({ dataset }) => dataset.news);
}

async function frame(nowMs) {
  try {
    if (location.hash.slice(1) !== link) {
      link = location.hash.slice(1);
      player.open(link);
    }
    await player.frame(Math.min(GAP_MS_MAX, nowMs - drawnMs));
    draw(root, screen(player));
    showNews();
    root.ariaBusy = player.isSeeking;
  } catch (error) {
    reportError(error);
    root.textContent =
      `The run has stopped: ${error}. Remove the part after # from the address, and load the page again.`;
    return;
  }
  drawnMs = nowMs;
  requestAnimationFrame(frame);
}

for (const type of ["click", "change", "keydown", "input"]) {
  root.addEventListener(type, ({ repeat }) => {
    root.ariaBusy = true;
    // Save the effect at once. Otherwise a reload right after it would undo it.
    if (!repeat) linkedMs = -Infinity;
  });
}
listenForPicks(root, (id, peer) => player.pick(id, peer));
requestAnimationFrame(frame);
