/**
 * Finds the cluster's secret, and checks the permissions of the secret file. No message contains the secret.
 * @module
 */
import { advised, prefixed, type Problem } from "../../base/problem.ts";
import { dirname, resolve } from "@std/path";
import { fail, ok, type Result } from "../../base/failure.ts";
import { fileTextProblem, parseTextInput } from "../../base/text_input.ts";
import { type ClusterConfig, isLoopback, type Listen } from "../cluster.ts";
import { modeAdvice } from "./mode_advice.ts";
import { TOKEN_PREFIX } from "../../protocol/rights.ts";
import { mayBeSecret, parseSecret, withoutQuotes } from "../../protocol/secret_text.ts";

/** The cluster's secret and its source. */
export interface Secret {
  readonly value: string;
  /** Source of the secret: the name of a variable, or a path. */
  readonly from: string;
}

/**
 * Looks for the secret in the environment, then in the configuration that was read from `path`. Returns undefined
 * if no secret is set. If `name` is `old_secret`, looks for the secret that is being replaced instead. `account`
 * is the user id of the replica that needs the secret, if a replica does.
 */
export async function findSecret(
  config?: Pick<ClusterConfig, "secret" | "secretFile">,
  path = "",
  { name = "secret", account }: {
    readonly name?: "secret" | "old_secret";
    readonly account?: string | undefined;
  } = {},
): Promise<Result<Secret | undefined, Problem>> {
  const valueName = `QUARTET_${name.toUpperCase()}`;
  const fileName = `${valueName}_FILE`;
  const value = variable(valueName);
  if (!value.ok) return value;
  const file = variable(fileName);
  if (!file.ok) return file;
  if (value.value !== undefined && file.value !== undefined) {
    return fail(advised(`both ${valueName} and ${fileName} are set`, "unset one of them"));
  }
  if (value.value !== undefined) return secretIn(value.value, valueName);
  if (file.value !== undefined) {
    return await readSecret(file.value, { by: fileName, given: file.value, account });
  }
  if (config?.secret !== undefined) return ok({ value: config.secret, from: path });
  if (config?.secretFile === undefined) return ok(undefined);
  const given = config.secretFile;
  return await readSecret(resolve(dirname(path), given), { by: `${path}: ${name}_file`, given, account });
}

/** Names the addresses of the cluster that other machines can reach; undefined if there are none. */
export function reachableText({ members }: ClusterConfig, listen: Listen = {}): string | undefined {
  const open = members.flatMap(({ id, host, http = { host } }) =>
    [host, http.host].filter((each) => !isLoopback(each)).map((each) => `${id} ${each}`)
  );
  for (const place of Object.values(listen)) {
    if (place !== undefined && !isLoopback(place.host)) open.push(`this replica on ${place.host}`);
  }
  return open.length === 0 ? undefined : `other machines can reach ${[...new Set(open)].join(", ")}`;
}

/**
 * If no secret is set, reports the addresses that other machines can reach. Any such machine could then read,
 * write and join the cluster.
 */
export function openAddressProblem(config: ClusterConfig, listen: Listen = {}): string | undefined {
  if (config.secret !== undefined) return undefined;
  const reachable = reachableText(config, listen);
  return reachable && `no secret is set, and ${reachable}`;
}

/** The reason why a replica must not start without a secret, and the fix. */
export function secretProblem(
  config: ClusterConfig,
  { isInsecure, listen }: { readonly isInsecure: boolean; readonly listen?: Listen },
): { readonly text: string; readonly mend: string } | undefined {
  if ([config.secret, config.oldSecret].some((each) => each?.startsWith(TOKEN_PREFIX))) {
    return { text: "the secret is a token", mend: "a replica needs the secret of the cluster" };
  }
  const text = openAddressProblem(config, listen);
  if (text === undefined) return undefined;
  // Fault injection requires a secret even with --insecure. Why: the flag lets unauthenticated clients read
  // and write, but not inject faults.
  const words = config.isFromEnvironment ? WITHOUT_FILE : WITH_FILE;
  if (config.faults) {
    return { text: `${words.faults}, but ${text}: anyone could inject faults`, mend: words.faultsMend };
  }
  return isInsecure ? undefined : { text, mend: `${words.mend} if you trust everyone on the network` };
}

const WITH_FILE = {
  faults: "faults = true",
  faultsMend: "set a secret on all replicas, or remove faults",
  mend: 'set secret = "…" (or secret_file, or QUARTET_SECRET) from quartet client secret --first, and ' +
    'tls = "required" under [settings], on all replicas, or start with --insecure',
};

const WITHOUT_FILE: typeof WITH_FILE = {
  faults: "QUARTET_FAULTS is set",
  faultsMend: "set QUARTET_SECRET and QUARTET_TLS on all members, or unset QUARTET_FAULTS",
  mend: "set QUARTET_SECRET from quartet client secret --first, and QUARTET_TLS=required, on all members, " +
    "or QUARTET_INSECURE=1",
};

/**
 * Whether file modes are meaningful here. Windows uses access lists instead, and reports 0666 for every writable
 * file.
 */
function hasModes(): boolean {
  return Deno.build.os !== "windows";
}

/** Whether users other than the owner have any access to a file or directory. */
export function isOpenToOthers({ mode }: Deno.FileInfo): boolean {
  return hasModes() && mode !== null && (mode & 0o077) !== 0;
}

/**
 * Whether the mode of a file is too open for a secret. Mode 0440 is allowed too, because container platforms mount
 * secrets that way: read-only, owned by root, and readable by the group of the process.
 */
export function isReadableSecret(file: Deno.FileInfo): boolean {
  return isOpenToOthers(file) && (file.mode! & 0o777) !== 0o440;
}

/** The mode of a file as text, such as `0644`. */
export function modeText({ mode }: Deno.FileInfo): string {
  return ((mode ?? 0) & 0o7777).toString(8).padStart(4, "0");
}

/**
 * Reads an environment variable. Strips the trailing carriage return left by an env file saved on Windows.
 */
function variable(name: string): Result<string | undefined, Problem> {
  try {
    return ok(Deno.env.get(name)?.replace(/\r$/, ""));
  } catch (cause) {
    // Do not report `cause.message`. Why: that message contains the secret.
    if (cause instanceof Deno.errors.InvalidData) return fail({ message: `${name} is not UTF-8` });
    throw cause;
  }
}

/**
 * Reads the secret from the file at `path`. For error messages, `by` is the variable or key that names the file,
 * and `given` is the path as the user has written it.
 */
export async function readSecret(
  path: string,
  { by, given, account }: {
    readonly by: string;
    readonly given: string;
    readonly account: string | undefined;
  },
): Promise<Result<Secret, Problem>> {
  let bytes: Uint8Array;
  try {
    const file = await Deno.stat(path);
    if (file.isDirectory) {
      return fail(advised(`${by}: ${path} is a directory`, "name the file that holds the secret"));
    }
    if (isReadableSecret(file)) {
      return fail(
        advised(
          `${by}: other users have access to ${path} (mode ${modeText(file)})`,
          `${modeAdvice(path, file, account)}, or mount it with mode 0440`,
        ),
      );
    }
    bytes = await Deno.readFile(path);
  } catch (cause) {
    // Do not print the path if it looks like a secret, because the user may have given the secret itself by
    // mistake.
    const shown = mayBeSecret(given) ? "the file" : path;
    if (cause instanceof Deno.errors.NotFound) {
      const hint = mayBeSecret(given) ? ", and give its path, not the secret" : "";
      const mode = hasModes() ? " and mode 600" : "";
      return fail(
        advised(
          `${by}: ${shown} does not exist`,
          `create it with the secret on one line${mode}${hint}`,
        ),
      );
    }
    // Keep only the text before the first colon. The rest of the runtime's message has the path, which may be the
    // secret.
    const reason = (cause instanceof Error ? cause.message : String(cause)).split(":")[0];
    return fail(
      advised(`${by}: ${shown} cannot be read: ${reason}`, "its owner must be the user who runs quartet"),
    );
  }
  const text = parseTextInput(bytes);
  if (!text.ok) return fail(prefixed(`${by}: ${path} `, fileTextProblem(text.failure)));
  if (/[\r\n]/.test(text.value.trim())) {
    return fail(advised(`${by}: ${path} has more than one line`, "it may hold only the secret"));
  }
  return secretIn(text.value, path);
}

function secretIn(text: string, from: string): Result<Secret, Problem> {
  const secret = parseSecret(withoutQuotes(text));
  return secret.ok ? ok({ value: secret.value, from }) : fail(prefixed(`${from} `, secret.failure));
}
