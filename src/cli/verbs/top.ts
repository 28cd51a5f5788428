/** `top`: shows an overview of the cluster, by default refreshed every second. @module */
import { placeText } from "../../config/cluster.ts";
import { UsageError } from "../text/arguments.ts";
import type { Output } from "../text/output.ts";
import { printable } from "../../base/printable.ts";
import { durationText, momentText } from "../../view/time.ts";
import { defineVerb, strayWordError } from "../text/syntax.ts";
import type { Action, Verb } from "../text/verb.ts";
import { hintsText, isUnsupported, stateOf, statusesIn, type StatusView } from "../../view/statuses.ts";
import { bytesText } from "../../view/machines.ts";
import { clusterTables, headedTable, healthLines, joinTables, typedHealth } from "../view/page.ts";
import { countText, type Look, rateRows, ratesByKeyspace, requestsPerSecond } from "../../view/rates.ts";
import { refresh, REFRESH_FLAGS } from "./refresh.ts";

/** The `top` verb. */
export const TOP: Verb = defineVerb({
  name: "top",
  words: "",
  summary: "shows the cluster at a glance, refreshed every second",
  details: `Asks every replica and shows as many of these tables as fit:

  replica   state, uptime, client requests per second, memory, data, and the hints it keeps for others
  keyspace  client requests and failed requests per second, and the median and 99th percentile of the latency (p50, p99)
  problems and injected faults, then the tables of status

A request that ends with not_found or conflict does not count as failed, except a put that is refused because of
siblings_max. Press q or Ctrl-C to quit.

EXAMPLES
  quartet client top
  quartet client top --every 5s`,
  countError: strayWordError,
  operands: {},
  flags: REFRESH_FLAGS,
  isOfShell: true,
  prepare(_, times): Action {
    return async (call) => {
      if (call.output.isJson) throw new UsageError("top prints no JSON: use status --watch --json");
      let before: ReadonlyMap<string, Look> = new Map();
      return await refresh(call, times, (views, screen) => {
        const now = looksOf(views);
        screen.draw(topLines(views, before, now, { output: call.output, size: screen.size }));
        before = now;
      });
    };
  },
});

function looksOf(views: readonly StatusView[]): Map<string, Look> {
  const atMs = performance.now();
  return new Map(statusesIn(views).map((status) => [status.id, { atMs, status }]));
}

/** The page of `top`: the most important tables first, then as many others as fit. */
function topLines(
  views: readonly StatusView[],
  before: ReadonlyMap<string, Look>,
  now: ReadonlyMap<string, Look>,
  { output: { paintOut: paint, invocation }, size }: {
    readonly output: Output;
    readonly size: { readonly rows: number; readonly columns: number } | undefined;
  },
): string[] {
  const style = { paint, widthMax: size?.columns };
  const statuses = statusesIn(views);
  const { links, agreement, groups, timing, machines, faults } = clusterTables(views, style);
  const [summary = "", ...causes] = healthLines(typedHealth(views, invocation), style);
  const page = joinTables([
    [headline(statuses[0]?.cluster ?? "", summary)],
    headedTable(replicaRows(views, before, now), style, (text, column) => {
      if (column !== 1 || text === "ready") return text;
      return text.startsWith("down") ? paint.red(text) : paint.yellow(text);
    }),
    causes,
    headedTable(rateRows(ratesByKeyspace(before, now)), style),
    faults,
  ]);
  for (const lines of [groups, links, agreement, timing, machines]) {
    const hasRoom = page.length + 1 + lines.length <= (size?.rows ?? Infinity);
    if (lines.length > 0 && hasRoom) page.push("", ...lines);
  }
  return page;
}

/** The first line of the page, such as `lab  16:20:01  degraded: 3 of 4 replicas are ready`. */
function headline(cluster: string, summary: string): string {
  const nowMs = Date.now();
  return [printable(cluster), momentText(nowMs, nowMs).replace(/\.\d+$/, ""), summary].filter(Boolean).join(
    "  ",
  );
}

function replicaRows(
  views: readonly StatusView[],
  before: ReadonlyMap<string, Look>,
  now: ReadonlyMap<string, Look>,
): string[][] {
  return [
    ["replica", "state", "up for", "requests/s", "memory", "data", "hints waiting"],
    ...views.map(({ replica, result, isLimited }) => {
      if (!result.ok) {
        const state = isUnsupported(result) ? "unsupported" : "down";
        return [replica.id, `${state}: ${printable(result.failure.message)} (${placeText(replica)})`];
      }
      const status = result.value;
      const perSecond = requestsPerSecond(before.get(status.id), now.get(status.id)!);
      return [
        replica.id,
        stateOf(status),
        durationText(status.uptime_ms),
        perSecond === undefined || isLimited ? "" : countText(perSecond),
        bytesText(status.machine?.memory_bytes),
        bytesText(status.machine?.data_bytes),
        isLimited ? "" : hintsText(status),
      ];
    }),
  ];
}
