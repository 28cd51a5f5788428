/** Refuses the items of DynamoDB, whose files do not say which attribute is the key. @module */
import { type Fields, isFields } from "../../protocol/fields.ts";
import { jqField } from "./rows.ts";
import { lineError } from "./text.ts";

/** Throws `InputError` with a filter for jq if the object is a line of an export, or the output of a scan. */
export function refuseDynamoDb({ Item, Items }: Fields, line: number): void {
  const [items, first] = Array.isArray(Items) ? [".Items[]", Items[0]] : [".Item", Item];
  if (!isFields(first)) return;
  const paths = Object.entries(first).flatMap(([name, typed]) =>
    ["S", "N"].filter((type) => typeof Object(typed)[type] === "string").map((type) =>
      `${jqField(name)}.${type}`
    )
  );
  const key = paths.find((path) => /^\.(id|pk|key)\./i.test(path)) ?? paths[0];
  if (key === undefined) return;
  const command = `jq -c '${items} | {key: ${key}, value: .}' FILE`;
  const advice = `pipe ${command} into the same command, with - in place of the file`;
  throw lineError(line, `these are items of DynamoDB; if ${key} is the key of the table, ${advice}`);
}
