// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import * as fc from "fast-check";
import { cloudInitFiles } from "../../../lib/cli/changes/cloud_init_input.ts";
import { readPublicKeys, readText } from "../../../lib/cli/changes/text_input.ts";
import { Input } from "../../../lib/cli/core/input.ts";
import { parseCloudYaml } from "../../../lib/model/definition/cloud_init_yaml.ts";
import { TempDir } from "../../support/temp_dir.ts";

Deno.test("users' text files", async (t) => {
  await using dir = await TempDir.create();
  const file = (content: string | Uint8Array): string => {
    Deno.writeFileSync(dir.at("file"), Buffer.from(content));
    return dir.at("file");
  };

  await t.step("text arrives unaltered, also gzipped or after a byte order mark", async () => {
    const anyText = fc.string({ unit: "grapheme" }).map((text) => `#${text}\r\n`);
    await fc.assert(
      fc.property(anyText, async (text) => {
        const wide = () => Buffer.from(`\uFEFF${text}`, "utf16le");
        for (const content of [text, `\uFEFF${text}`, wide(), wide().swap16(), gzipSync(text)]) {
          assert.equal(await readText(file(content)), text);
        }
      }),
      { seed: 1, numRuns: 30 },
    );
  });

  await t.step("anything else is refused with the cause", async () => {
    await assert.rejects(readText(file(Buffer.from("a\nGrüße", "latin1"))), /line 2 is not UTF-8/);
    await assert.rejects(readText(file(Buffer.from("a", "utf16le"))), /UTF-16 without a byte order mark/);
    await assert.rejects(readText(file(Uint8Array.of(0xff, 0xfe, 0, 0, 0x61, 0, 0, 0))), /UTF-32/);
    await assert.rejects(readText(file(gzipSync("a".repeat(17 * 2 ** 20)))), /larger than 16 MiB/);
    await assert.rejects(readText(file(gzipSync("some text").subarray(0, -6))), /Cannot read/);
    await assert.rejects(readText(dir.path), /it is a directory$/);
    await assert.rejects(readPublicKeys(file("# none\n\n")), /contains no SSH key/);
  });

  await t.step("user-data that cloud-init would ignore gets a warning", async () => {
    const warningFor = async (value: string): Promise<string> => {
      let warning = "";
      const input = new Input("vm start", new Map(), new Map([["user-data", [file(value)]]]));
      assert.deepEqual(await cloudInitFiles(input, (text) => warning = text), [{
        name: "ci-userdata",
        value,
      }]);
      return warning;
    };
    assert.match(await warningFor("packages: [vim]\n"), /first line/);
    assert.match(await warningFor("#cloud-config\npackages:\n\t- vim\n"), /Tabs .* line 3/);
    assert.match(await warningFor("#cloud-config\nhostname:web\n"), /mapping/);
    const usable = [
      "#cloud-config\n",
      "#cloud-config\r\na: 1\r\na: 2",
      "#!/bin/sh\n",
      "## template: jinja\n{{",
      "MIME-Version: 1.0\n",
    ];
    for (const text of usable) assert.equal(await warningFor(text), "");
  });
});

Deno.test("user-data with bare CRs is more than its first comment", () => {
  assert.deepEqual(parseCloudYaml("#cloud-config\rhostname: a\r").document.toJS(), { hostname: "a" });
});
