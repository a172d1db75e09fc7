// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { diffDefinitions } from "../../../../lib/cli/definition/diff.ts";
import { definitionFromFlags } from "../../../../lib/cli/definition/flags.ts";
import { formatOf, FORMATS } from "../../../../lib/cli/definition/format.ts";
import { parseDefinition } from "../../../../lib/cli/definition/parse.ts";
import { printDefinition } from "../../../../lib/cli/definition/print.ts";
import type { VirtxError } from "../../../../lib/model/error.ts";

const VM = definitionFromFlags({ name: "web", memory: "1GiB", disk: ["1GiB"], description: "a\u00A0b" });
const read = (text: string) => parseDefinition(text, formatOf("-", text), "x");

Deno.test("line ends, a byte order mark and a Markdown fence do not change a definition", async () => {
  for (const format of FORMATS) {
    const plain = await printDefinition(VM, format);
    for (const text of [plain, `\uFEFF${plain}`, ["", "```" + format, plain, "```", ""].join("\n")]) {
      for (const end of ["\n", "\r\n", "\r"]) assert.deepEqual(await read(text.replaceAll("\n", end)), VM);
    }
  }
});

Deno.test("a refusal names the traces of copy and paste first", async () => {
  const cases = [
    ["name: web\rmemory:\u00A01GiB", /^line 2, column 8: has a no-break space/],
    ["{\n\u00A0}", /^line 2, column 1: has a no-break space/],
    ["name = \u201Cweb\u201D", /^line 1, column 8: has a typographic quote/],
    ["Try this\n```\nname: web\n```", /^line 2, column 1: has a Markdown fence/],
  ] as const;
  for (const [text, cause] of cases) {
    await assert.rejects(
      read(text),
      ({ issues: [first] }: VirtxError) => cause.test(`${first?.field}: ${first?.message}`),
    );
  }
});

Deno.test("the usual spellings of a MAC address mean the same", async () => {
  await fc.assert(
    fc.property(fc.stringMatching(/^02[0-9A-F]{10}$/), (hex) => {
      const pairs = hex.match(/../g) ?? [];
      for (const mac of [hex, pairs.join("-"), pairs.join(":"), hex.match(/..../g)?.join(".")]) {
        const { nets } = definitionFromFlags({ net: [`bridge=br0,mac=${mac}`] }, VM);
        assert.equal(nets[0]?.mac, pairs.join(":").toLowerCase());
      }
    }),
    { seed: 1, numRuns: 20 },
  );
});

Deno.test("a difference calls an empty drive so", () => {
  const [first] = diffDefinitions(definitionFromFlags({ cdrom: ["none"] }, VM), VM);
  assert.match(`${first?.field}: ${first?.before}`, /^disk \(empty drive\): cdrom/);
});
