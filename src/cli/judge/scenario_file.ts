/** Generates a simulation scenario from a seed, or reads a scenario from a file. @module */
import { parseScenario } from "../../sim/scenario/document.ts";
import { drawScenario } from "../../sim/scenario/draw.ts";
import type { Scenario } from "../../sim/scenario/scenario.ts";
import { readTextFile } from "../../config/file/text_file.ts";
import { parseToml } from "../../config/file/toml_text.ts";
import { UsageError } from "../text/arguments.ts";
import { orUsageError } from "./named_file.ts";

/** Whether a path has the extension of a scenario file. */
export function isScenarioFile(path: string): boolean {
  return /\.toml$/i.test(path);
}

/** Generates the scenario if `name` is a seed, and otherwise reads the file `name`. Throws `UsageError`. */
export async function scenarioOf(name: string): Promise<Scenario> {
  if (/^\d{1,15}$/.test(name)) return drawScenario(Number(name));
  if (!isScenarioFile(name)) {
    throw new UsageError(
      `"${name}" is neither a seed (0 to 999999999999999), nor a range of seeds such as 1..100, nor a .toml file`,
    );
  }
  const document = parseToml(await orUsageError(`${name} cannot be read as a scenario`, readTextFile(name)));
  if (!document.ok) {
    const { line, column, message } = document.failure[0]!;
    throw new UsageError(`${name}:${line}:${column}: ${message}`);
  }
  const parsed = parseScenario(document.value);
  if (parsed.ok) return parsed.value;
  throw new UsageError(`${name} is not a valid scenario: ${parsed.failure}`);
}
