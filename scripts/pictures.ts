/** `deno task pictures`: draws the pictures of the manual from runs of the playground. @module */
import { join } from "@std/path";
import { PICTURES } from "../src/manual/pictures/pictures.ts";
import { FIGURES, playPicture } from "./pictures/figures.ts";
import { svgFile } from "./pictures/svg_file.ts";
import { print } from "./print.ts";
import { ROOT } from "./repository.ts";
import { answerWords } from "./task.ts";

const HELP =
  "Plays the runs that src/manual/pictures/pictures.ts defines, and draws an SVG file of each beside it.";

if (import.meta.main) {
  const answered = answerWords(Deno.args, HELP);
  if (answered !== undefined) Deno.exit(answered);
  for (const name of Object.keys(PICTURES)) {
    const path = `src/manual/pictures/${name}.svg`;
    await Deno.writeTextFile(join(ROOT, path), svgFile(FIGURES[name]!(await playPicture(name))));
    print(`made ${path}`);
  }
}
