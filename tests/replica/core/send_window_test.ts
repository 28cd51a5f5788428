/** Tests of `src/replica/core/send_window.ts`, on a model of a link with one queue. @module */
import { assert, assertEquals } from "@std/assert";
import { WINDOW_BYTES_MAX } from "../../../src/protocol/limits.ts";
import { SendWindow, Transfer } from "../../../src/replica/core/send_window.ts";

const PAGE = 48 * 1024;

/** An endless transfer. */
class Link {
  readonly transfer = new Transfer<{ readonly bytes: number; readonly answerMs: number }>();
  #nowMs = 0;
  #busyUntilMs = 0;

  /** Returns the share of the bandwidth that was used, and the longest wait of a message behind the pages. */
  run(
    forMs: number,
    { tripMs, bytesPerMs }: { tripMs: number; bytesPerMs: number },
  ): { share: number; waitMs: number } {
    const { transfer } = this;
    let carried = 0;
    let waitMs = 0;
    for (const endMs = this.#nowMs + forMs; this.#nowMs < endMs;) {
      while (transfer.hasRoom) {
        const bytes = transfer.window.pageBytes;
        this.#busyUntilMs = Math.max(this.#busyUntilMs, this.#nowMs) + bytes / bytesPerMs;
        waitMs = Math.max(waitMs, this.#busyUntilMs - this.#nowMs);
        transfer.add({ bytes, answerMs: this.#busyUntilMs + tripMs }, bytes, this.#nowMs);
      }
      const page = transfer.pages[0]!;
      this.#nowMs = Math.max(this.#nowMs, page.answerMs);
      transfer.onArrived(page, this.#nowMs);
      transfer.onConfirmed(page, this.#nowMs);
      carried += page.bytes;
    }
    return { share: carried / forMs / bytesPerMs, waitMs };
  }
}

Deno.test("A transfer fills near and far links of 1 to 20 MB/s, and keeps their queues short", () => {
  for (const tripMs of [1, 80, 150]) {
    for (const bytesPerMs of [1000, 3000, 20_000]) {
      const link = new Link();
      const start = link.run(3000, { tripMs, bytesPerMs });
      const steady = link.run(10_000, { tripMs, bytesPerMs });
      const text = JSON.stringify({ tripMs, bytesPerMs, start, steady });
      assert(start.waitMs < 250 && steady.waitMs < 150 && steady.share > 0.85, text);
    }
  }
});

Deno.test("The window stops at its limit, and shrinks when the link loses bandwidth", () => {
  const link = new Link();
  link.run(3000, { tripMs: 150, bytesPerMs: 1e6 });
  assertEquals(link.transfer.window.bytes, WINDOW_BYTES_MAX);
  link.run(15_000, { tripMs: 150, bytesPerMs: 1000 });
  const { waitMs } = link.run(5000, { tripMs: 150, bytesPerMs: 1000 });
  assert(waitMs < 150, `${waitMs} ms`);
});

Deno.test("A transfer fills a link again whose route has become longer", () => {
  const link = new Link();
  link.run(1000, { tripMs: 1, bytesPerMs: 10_000 });
  link.run(5000, { tripMs: 150, bytesPerMs: 10_000 });
  const { share } = link.run(5000, { tripMs: 150, bytesPerMs: 10_000 });
  assert(share > 0.85, `${share}`);
});

Deno.test("Silence repeats only the oldest page, an answer the overtaken ones, and the window is halved once", () => {
  const transfer = new Transfer<string>();
  for (const page of ["a", "b", "c", "d"]) transfer.add(page, PAGE, 0);
  assertEquals(transfer.takeOverdue(499, 500), []);
  assertEquals(transfer.takeOverdue(500, 500), ["a"]);
  assertEquals(transfer.takeOverdue(600, 500), []);
  assertEquals(transfer.window.bytes, 2 * PAGE);
  transfer.onArrived("c", 650);
  const { bytes } = transfer.window;
  assertEquals(transfer.takeOverdue(700, 500), ["b", "d"]);
  assertEquals(transfer.window.bytes, bytes);
});

/** Sends pages over a link without delay to a peer that stores none. Returns the bytes that were sent. */
function fillBacklog(transfer: Transfer<object>, nowMs: number): number {
  let bytes = 0;
  for (; transfer.hasRoom; bytes += PAGE) {
    const page = {};
    transfer.add(page, PAGE, nowMs);
    transfer.onProbed(page, nowMs);
  }
  return bytes;
}

Deno.test("Pages that wait for the peer's disk leave the link, up to a limit that follows the pace of that disk", () => {
  const backlogAt = (pageMs: number): number => {
    const transfer = new Transfer<object>();
    for (let nowMs = 0; nowMs < 10_000; nowMs += pageMs) {
      fillBacklog(transfer, nowMs);
      transfer.onConfirmed(transfer.pages[0]!, nowMs);
    }
    return transfer.count * PAGE / 2 ** 20;
  };
  assertEquals(fillBacklog(new Transfer(), 0), 21 * PAGE);
  assertEquals([200, 48, 5].map((pageMs) => Math.round(backlogAt(pageMs))), [1, 2, 4]);
});

Deno.test("A page whose probe has arrived is repeated if it stays unanswered, but the window keeps its size", () => {
  const transfer = new Transfer<string>();
  for (const page of ["dropped", "stored"]) transfer.add(page, PAGE, 0);
  for (const page of transfer.pages) transfer.onProbed(page, 10);
  transfer.onArrived("stored", 400);
  const { bytes } = transfer.window;
  // The timeout allows for two such syncs.
  assertEquals(transfer.takeOverdue(799, 500), []);
  assertEquals(transfer.takeOverdue(800, 500), ["dropped"]);
  assertEquals(transfer.window.bytes, bytes);
});

Deno.test("Transfers that share a window share its room, but each may send one page", () => {
  const window = new SendWindow();
  const first = new Transfer<number>(window);
  const second = new Transfer<number>(window);
  while (first.hasRoom) first.add(first.count, PAGE, 0);
  assert(second.hasRoom);
  second.add(0, PAGE, 0);
  assert(!second.hasRoom);
  first.clear();
  assert(second.hasRoom);
});
