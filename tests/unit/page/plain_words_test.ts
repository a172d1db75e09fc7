// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { dateText } from "../../../lib/page/parts/dates.ts";
import { fieldWords, furtherIssues, withFieldWords } from "../../../lib/page/parts/issue_texts.ts";
import { withLocalTimes } from "../../../lib/page/parts/local_times.ts";
import { withFieldLabels } from "../../../lib/page/remedies/flag_labels.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { foreignWordsIn } from "../../support/foreign_words.ts";

Deno.test("withLocalTimes names a backup by its time, but leaves paths and snapshots alone", () => {
  const local = dateText(Date.UTC(2027, 0, 4, 22, 21, 52));
  assert.equal(withLocalTimes("backup 20270104-222152 is damaged"), `backup “${local}” is damaged`);
  for (
    const text of ["/vms/20270104-222152/a", "a-20270104-222152", 'VM "20270104-222152"', "99999999-999999"]
  ) {
    assert.equal(withLocalTimes(text), text);
  }
});

Deno.test("withLocalTimes rewrites each form of a time that the server writes, but no name", () => {
  const local = dateText(Date.UTC(2027, 0, 5, 13, 6));
  for (const time of ["2027-01-05T13:06:03.635Z", "2027-01-05T13:06:03Z", "2027-01-05 13:06 UTC"]) {
    assert.equal(withLocalTimes(`kept until ${time}.`), `kept until ${local}.`);
  }
  for (const text of ['snapshot "2027-01-05T13:06:03Z"', "2027-99-05T13:06:03Z"]) {
    assert.equal(withLocalTimes(text), text);
  }
});

Deno.test("an error's fields are named in words, and only once", () => {
  const issues = [
    { field: "vmdef.osdisk.path", message: "must be absolute" },
    { field: "vmdef.nets[0].mac", message: "is taken" },
  ];
  const message = "Cannot create it: osdisk.path must be absolute";
  assert.equal(withFieldWords(message, issues), "Cannot create it: boot disk path must be absolute");
  assert.deepEqual(furtherIssues(message, issues).map(({ field }) => fieldWords(field)), [
    "NIC 1 MAC address",
  ]);
});

Deno.test("a field's label stands for a flag and its placeholder", () => {
  assert.equal(withFieldLabels("connect it with --net NAME"), "connect it with “Network”");
});

Deno.test("foreignWordsIn finds commands, flags, paths of the API and raw times", () => {
  const samples = ["virtx vm", "--force", "vmdef.nets", "GET /vms", "2027-01-05T13:06", "20270104-124301"];
  for (const sample of samples) assert.deepEqual(foreignWordsIn(`see ${sample} now`), [sample]);
});

Deno.test("the web UI's source prints no raw time, path of a field, or setting that it could look up", () => {
  const banned =
    /\b(toISOString|toUTCString|utcText)\(|\{(issue\.)?field\}\s|\$\{backup\.name\}|if that is enabled/;
  const found = globSync("lib/{page,features/*/web}/**/*.{ts,tsx}", { cwd: ROOT })
    // The API's reference shows the API, and the other file compares paths.
    .filter((path) => !/^lib\/page\/(docs\/|parts\/issue_texts)/.test(path))
    .flatMap((path) =>
      Deno.readTextFileSync(`${ROOT}/${path}`).split("\n")
        // The equivalent command has the CLI's words.
        .filter((line) => banned.test(line) && !/\bflags\(|key=\{/.test(line))
        .map((line) => `${path}: ${line.trim()}`)
    );
  assert.deepEqual(found, []);
});
