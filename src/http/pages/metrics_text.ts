/** Writes the text format of Prometheus (version 0.0.4). @module */

/** The type of a metric. */
export type MetricType = "counter" | "gauge" | "histogram";

/** Labels by name. */
export type Labels = Readonly<Record<string, string>>;

/** Collects the lines of one page. */
export class MetricsText {
  #text = "";
  readonly #names = new Set<string>();

  /** Starts a metric, whose samples are added next. Throws if the page already has a metric of this name. */
  family(name: string, type: MetricType, help: string): void {
    if (this.#names.has(name)) throw new TypeError(`the metric ${name} is already on the page`);
    this.#names.add(name);
    this.#text += `# HELP ${name} ${escape(help)}\n# TYPE ${name} ${type}\n`;
  }

  /** Adds a sample to the most recently started metric. */
  sample(name: string, labels: Labels, value: number): void {
    const pairs = Object.entries(labels).map(([label, text]) =>
      `${label}="${escape(text).replaceAll('"', '\\"')}"`
    );
    const braces = pairs.length === 0 ? "" : `{${pairs.join(",")}}`;
    this.#text += `${name}${braces} ${numberText(value)}\n`;
  }

  /** Adds a metric with one sample. */
  single(name: string, type: MetricType, help: string, value: number): void {
    this.family(name, type, help);
    this.sample(name, {}, value);
  }

  /**
   * Adds a histogram to the last metric. `counts[i]` is the number of values above `bounds[i - 1]` and up to
   * `bounds[i]`. The last count is for values greater than all bounds.
   */
  histogram(
    name: string,
    labels: Labels,
    { bounds, counts, sum }: { bounds: readonly number[]; counts: readonly number[]; sum: number },
  ): void {
    let total = 0;
    for (const [index, count] of counts.entries()) {
      total += count;
      const bound = bounds[index];
      this.sample(`${name}_bucket`, { ...labels, le: bound === undefined ? "+Inf" : String(bound) }, total);
    }
    this.sample(`${name}_sum`, labels, sum);
    this.sample(`${name}_count`, labels, total);
  }

  toString(): string {
    return this.#text;
  }
}

function escape(text: string): string {
  return text.replaceAll("\\", "\\\\").replaceAll("\n", "\\n");
}

function numberText(value: number): string {
  if (value === Infinity) return "+Inf";
  if (value === -Infinity) return "-Inf";
  return Number.isFinite(value) ? String(value) : "NaN";
}
