// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { journalFormat } from "../../../../lib/daemon/journal.ts";
import { jsonFormat, type LogEntry, textFormat } from "../../../../lib/daemon/log.ts";
import { LOG_LEVELS } from "../../../../lib/diagnostics/log.ts";
import { RecentLog } from "../../../../lib/diagnostics/recent_log.ts";
import { readableLine, readDaemonLog } from "../../../../lib/features/host_facts/server/logs.ts";
import { readQemuLog } from "../../../../lib/libvirt/qemu_log.ts";
import { redactText } from "../../../../lib/model/redact.ts";
import { TempDir } from "../../../support/temp_dir.ts";

const JOURNAL_PREFIX = "2027-01-02T03:04:05.000000+0000 virt1 virtxd[7]: ";
const RUNS = { seed: 1, numRuns: 100 };

Deno.test("an entry reads the same in each format, and other lines stay", async () => {
  const plain = textFormat({ color: false });
  const entries = fc.record({
    time: fc.nat(),
    level: fc.constantFrom(...LOG_LEVELS),
    message: fc.string({ unit: "binary" }),
    fields: fc.record({ vm: fc.string(), ms: fc.nat() }),
  });
  await fc.assert(
    fc.property(entries, (entry: LogEntry) => {
      for (const format of [jsonFormat, plain, textFormat({ color: true })]) {
        for (const line of [format(entry), journalFormat(format)(entry), JOURNAL_PREFIX + format(entry)]) {
          assert.equal(readableLine(line), plain(entry));
        }
      }
    }),
    RUNS,
  );
  await fc.assert(
    fc.property(fc.oneof(fc.string(), fc.json()), (text) => {
      for (const line of [text, JOURNAL_PREFIX + text]) assert.equal(readableLine(line), line);
    }),
    RUNS,
  );
});

Deno.test("virtxd's log is filtered by level before it is cut, and redacted", async () => {
  const recent = new RecentLog();
  for (const level of ["warn", "error", "warn", "info", "debug"] as const) {
    recent.add(
      `${jsonFormat({ time: 0, level, message: "failed", fields: { password: 'a "b" c', vm: "web" } })}\n`,
    );
  }
  assert.deepEqual(await readDaemonLog(recent, { lines: 2, level: "warn" }), {
    source: "memory",
    lines: ["ERROR", "WARN "].map((level) =>
      `1970-01-01T00:00:00.000Z ${level} failed password=[redacted] vm=web`
    ),
  });
});

Deno.test("a QEMU log continues its rotated file, in whole lines within the limit", async () => {
  await using logs = await TempDir.create();
  const read = (bytes: number): Promise<string> => readQemuLog("web", bytes, logs.path);
  assert.equal(await read(100), "");
  await Deno.writeTextFile(`${logs.path}/web.log.0`, "one\ntwo\n");
  await Deno.writeTextFile(`${logs.path}/web.log`, "three\nfour\n");
  assert.deepEqual(
    [await read(100), await read(17), await read(8)],
    ["one\ntwo\nthree\nfour\n", "two\nthree\nfour\n", "four\n"],
  );
});

Deno.test("an argument of QEMU is redacted over all its lines", () => {
  assert.equal(
    redactText("-fw_cfg 'name=opt/a,string=it'\\''s\nprivate' \\\n-name 'web'"),
    "-fw_cfg [redacted]\n-name 'web'",
  );
});
