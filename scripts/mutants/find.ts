/** `deno test find.ts -- OUTPUT FILE…` writes the mutants of the files as JSON. Only `deno test` has the parser. @module */
import { mutantsOf } from "./mutant.ts";

const [output, ...files] = Deno.args;
const mutants = files.flatMap((file) => mutantsOf(file, Deno.readTextFileSync(file)));
Deno.writeTextFileSync(output!, JSON.stringify(mutants));
