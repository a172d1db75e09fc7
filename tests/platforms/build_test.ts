// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { dirname } from "node:path";
import { buildIn, checkOut } from "../../scripts/checkout.ts";
import { must } from "../../scripts/command.ts";

Deno.test("a commit gives the same files wherever it is built, and they tell what the executable consists of", async () => {
  await using here = await checkOut("HEAD");
  await using there = await checkOut("HEAD", "virtxd some where else ");
  const dist = dirname(await buildIn(here.directory));
  const other = dirname(await buildIn(there.directory));
  for (const name of ["virtxd", "virtxd.cdx.json", "SHA256SUMS"]) {
    await must(["cmp", `${dist}/${name}`, `${other}/${name}`]);
  }
  await must(["sha256sum", "--check", "--strict", "SHA256SUMS"], { cwd: dist });

  const notices = await must([`${dist}/virtxd`, "licences"]);
  const bill = JSON.parse(await Deno.readTextFile(`${dist}/virtxd.cdx.json`));
  assert.ok(bill.components.length > 5);
  for (const { name, version, licenses } of bill.components) {
    const heading = `\n${name} ${version}: ${licenses[0].license.id}\n\n`;
    const [, notice = ""] = notices.split(heading);
    assert.match(notice, /^[^=]*(copyright|licen[cs]e)/i, `the notice of ${name}`);
  }
});
