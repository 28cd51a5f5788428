/** Web pages without external resources. Their content security policy allows only their own code. @module */
import { createHash } from "node:crypto";
import type { HttpResponse } from "../server/exchange.ts";

const STYLE = `
:root { color-scheme: light dark; font: 16px/1.45 system-ui, sans-serif; }
body { max-width: 60rem; margin: 2rem auto; padding: 0 1rem; }
pre { padding: .6rem; background: #8882; border-radius: 6px; overflow: auto; white-space: pre-wrap; overflow-wrap: anywhere; }
`;

/** Escapes text for HTML, also for attributes in double quotes. */
export function escapeHtml(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;").replaceAll(
    '"',
    "&quot;",
  );
}

/** The parts of a web page. `body` is HTML; `style` is added to the common style. */
export interface Page {
  readonly title: string;
  readonly body: string;
  readonly style?: string;
  readonly script?: string;
  /** Denies the page access to the API, and to the browser storage in which the dashboard keeps the secret. */
  readonly isSandboxed?: true;
  /** Lets the page send a form to this replica. */
  readonly hasForm?: true;
}

/** A response with a web page. */
export function htmlResponse(page: Page): HttpResponse {
  const { title, body, style = "", script = "", isSandboxed, hasForm } = page;
  const allStyle = STYLE + style;
  const policy = `default-src 'none'; script-src ${hashOf(script)}; style-src ${hashOf(allStyle)}; ` +
    (isSandboxed ? "sandbox allow-scripts allow-forms; " : "connect-src 'self'; ") +
    `img-src data:; base-uri 'none'; form-action '${hasForm ? "self" : "none"}'; frame-ancestors 'none'`;
  return {
    status: 200,
    type: "text/html; charset=utf-8",
    body: `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escapeHtml(title)}</title>
<link rel="icon" href="data:,">
<style>${allStyle}</style>
</head>
<body>
${body}${script && `\n<script>${script}</script>`}
</body>
</html>
`,
    headers: { "Content-Security-Policy": policy, "Referrer-Policy": "no-referrer" },
  };
}

function hashOf(source: string): string {
  return `'sha256-${createHash("sha256").update(source).digest("base64")}'`;
}
