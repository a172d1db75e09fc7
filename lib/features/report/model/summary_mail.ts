// SPDX-License-Identifier: GPL-2.0-or-later
/** The weekly summary as the two bodies of a mail. */
import { oneLine } from "../../../std/one_line.ts";
import { tag } from "./page.ts";
import type { Summary, SummaryItem } from "./summary.ts";
import { utcText } from "./utc_text.ts";

const COLOURS = { bad: "#c62828", warn: "#b26a00", good: "#2e7d32", plain: "#9aa0a6" } as const;
const MARKS = { bad: "!", warn: "!", good: "-", plain: "-" } as const;
const QUIET = "color:#5f6368;font-size:14px";

export function summaryPlain(summary: Summary, sender: string): string {
  const itemText = ({ tone, title, details = [] }: SummaryItem): string =>
    [`${MARKS[tone]} ${title}`, ...details].map(oneLine).join("\n  ");
  return [
    oneLine(`Weekly summary of ${summary.site}: ${summary.verdict}.`),
    ...summary.sections.map(({ title, items }) => [title.toUpperCase(), ...items.map(itemText)].join("\n")),
    `${oneLine(footerOf(summary, sender))}\n`,
  ].join("\n\n");
}

/** One column with inline styles, since mail readers drop style sheets, and phones are narrow. */
export function summaryHtml(summary: Summary, sender: string): string {
  const text = (name: string, content: string, style: string): string => tag(name, oneLine(content), style);
  const itemHtml = ({ tone, title, details = [] }: SummaryItem): string =>
    `<div style="margin:10px 0;padding-left:10px;border-left:4px solid ${COLOURS[tone]}">${
      text("div", title, "font-weight:600")
    }${details.map((detail) => text("div", detail, QUIET)).join("")}</div>`;
  return [
    '<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">',
    tag("title", "Weekly summary"),
    '<body style="margin:0;background:#fff;color:#202124">',
    '<div role="main" style="max-width:600px;margin:auto;padding:16px;font:16px/1.4 system-ui,sans-serif;word-break:break-word">',
    text("div", `Weekly summary of ${summary.site}`, QUIET),
    text(
      "h1",
      summary.verdict.replace(/^./, (first) => first.toUpperCase()),
      "margin:4px 0;font-size:22px;line-height:1.25",
    ),
    ...summary.sections.flatMap((
      { title, items },
    ) => [text("h2", title, "margin:24px 0 0;font-size:17px"), ...items.map(itemHtml)]),
    text("p", footerOf(summary, sender), `margin-top:28px;${QUIET}`),
    "</div></body></html>\n",
  ].join("\n");
}

function footerOf({ time }: Summary, sender: string): string {
  return `Sent by virtxd on ${sender} at ${utcText(time)}. For each VM, see virtx report.`;
}
