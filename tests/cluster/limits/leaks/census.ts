/** Measures the live heap by owner, the file descriptors of this process, and data directories. @module */
import { join } from "@std/path";
import { writeHeapSnapshot } from "node:v8";
import { attempt } from "../../../../src/base/attempt.ts";

/** Amounts by name: `descriptors`, `files`, `disk bytes`, and bytes for each owner, such as `WatchHistory.#changes`. */
export type Census = Map<string, number>;

interface HeapSnapshot {
  readonly snapshot: {
    readonly meta: {
      readonly node_fields: readonly string[];
      readonly node_types: readonly [readonly string[]];
      readonly edge_types: readonly [readonly string[]];
    };
  };
  /** The fields of all nodes, in a row. The first node is the root. */
  readonly nodes: readonly number[];
  /** Type, name and target of all edges, in the order of their source nodes. */
  readonly edges: readonly number[];
  readonly strings: readonly string[];
}

const EDGE_FIELDS = 3;

/** The types of nodes that grow while V8 compiles and optimizes. */
const COMPILER_TYPES = ["code", "object shape"];

/** Classes whose contents count for the owner of the instance. */
const CONTAINERS = ["PassingMap"];

export function takeCensus(dataDirectories: readonly string[]): Census {
  const file = Deno.makeTempFileSync({ suffix: ".heapsnapshot" });
  writeHeapSnapshot(file);
  const census = bytesByOwner(JSON.parse(Deno.readTextFileSync(file)));
  Deno.removeSync(file);
  const paths = dataDirectories.flatMap((each) =>
    [...Deno.readDirSync(each)].map(({ name }) => join(each, name))
  );
  // A compaction may remove a file meanwhile.
  const sizes = paths.map((path) => attempt(() => Deno.statSync(path).size) ?? 0);
  return census
    .set("descriptors", [...Deno.readDirSync("/proc/self/fd")].length)
    .set("files", paths.length)
    .set("disk bytes", sizes.reduce((sum, size) => sum + size, 0));
}

/**
 * The owner of an object is the last private field on a shortest path from the root. On a path without one, it is the
 * last variable of a closure or module.
 */
function bytesByOwner({ snapshot: { meta }, nodes, edges, strings }: HeapSnapshot): Census {
  const width = meta.node_fields.length;
  const field = (name: string): (node: number) => number => {
    const offset = meta.node_fields.indexOf(name);
    return (node) => nodes[node * width + offset]!;
  };
  const typeOf = field("type");
  const nameOf = field("name");
  const bytesOf = field("self_size");
  const edgeCountOf = field("edge_count");
  const count = nodes.length / width;
  const firstEdges = new Uint32Array(count + 1);
  for (let node = 0; node < count; node++) {
    firstEdges[node + 1] = firstEdges[node]! + edgeCountOf(node) * EDGE_FIELDS;
  }

  const census: Census = new Map();
  const owners = new Array<string | undefined>(count).fill(undefined);
  owners[0] = "the runtime";
  const queue = [0];
  for (const node of queue) {
    if (COMPILER_TYPES.includes(meta.node_types[0][typeOf(node)]!)) continue;
    const owner = owners[node]!;
    census.set(owner, (census.get(owner) ?? 0) + bytesOf(node));
    for (let edge = firstEdges[node]!; edge < firstEdges[node + 1]!; edge += EDGE_FIELDS) {
      const type = meta.edge_types[0][edges[edge]!];
      const target = edges[edge + 2]! / width;
      if (type === "weak" || owners[target] !== undefined) continue;
      const name = type === "property" || type === "context" ? strings[edges[edge + 1]!]! : "";
      const holder = strings[nameOf(node)]!;
      if (name.startsWith("#") && !CONTAINERS.includes(holder)) owners[target] = `${holder}.${name}`;
      else owners[target] = type === "context" && !owner.includes("#") ? name : owner;
      queue.push(target);
    }
  }
  return census;
}
