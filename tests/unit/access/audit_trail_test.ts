// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { AuditTrail } from "../../../lib/access/audit_trail.ts";
import { lineBlocks } from "../../../lib/access/line_blocks.ts";
import { hashOf, LineHasher } from "../../../lib/access/line_hasher.ts";
import { seededRandom } from "../../support/virtual_time.ts";
import { inBackground } from "../../../lib/std/background.ts";

async function inDirectory(test: (directory: string) => Promise<void>): Promise<void> {
  const root = await Deno.makeTempDir();
  try {
    await test(`${root}/audit`);
  } finally {
    await Deno.remove(root, { recursive: true });
  }
}

let now = 1_000;
const clock = () => now++;

/** Writes these entries, as one start of virtxd does. */
async function write(
  directory: string,
  requests: readonly string[],
  limits: { readonly fileBytes?: number; readonly files?: number } = {},
): Promise<void> {
  await using trail = await AuditTrail.open({ directory, clock, ...limits });
  for (const request of requests) {
    await trail.append({ request, who: "ci", operation: "VmBoot", status: 204 });
  }
}

async function requests(directory: string): Promise<readonly string[]> {
  await using trail = await AuditTrail.open({ directory, clock });
  return await Array.fromAsync(trail.entries(), ({ request }) => request);
}

async function flaw(directory: string): ReturnType<AuditTrail["flaw"]> {
  await using trail = await AuditTrail.open({ directory, clock });
  return await trail.flaw();
}

function pathsIn(directory: string): string[] {
  return Array.from(Deno.readDirSync(directory), ({ name }) => `${directory}/${name}`).sort();
}

Deno.test("a trail goes on after a restart, the newest entry comes first, and only root can read it", () =>
  inDirectory(async (directory) => {
    await write(directory, ["a", "b"]);
    await write(directory, ["c"]);
    assert.deepEqual(await requests(directory), ["c", "b", "a"]);
    assert.equal(await flaw(directory), undefined);
    await using trail = await AuditTrail.open({ directory, clock });
    assert.deepEqual(await Array.fromAsync(trail.entries({ before: 3 }), ({ n }) => n), [2, 1]);
    assert.equal(Deno.statSync(directory).mode, 0o40700);
    assert.deepEqual(pathsIn(directory).map((path) => Deno.statSync(path).mode), [0o100600]);
  }));

Deno.test("entries of the same instant are in order, and are written together", () =>
  inDirectory(async (directory) => {
    const names = Array.from({ length: 500 }, (_, n) => `r${n}`);
    {
      await using trail = await AuditTrail.open({ directory, clock });
      await Promise.all(names.map((request) => trail.append({ request })));
    }
    assert.deepEqual(await requests(directory), names.toReversed());
    assert.equal(await flaw(directory), undefined);
  }));

Deno.test("a long trail continues in new files, and the oldest go", () =>
  inDirectory(async (directory) => {
    await write(directory, Array.from({ length: 20 }, (_, n) => `r${n}`), { fileBytes: 500, files: 3 });
    assert.equal(pathsIn(directory).length, 3);
    const left = await requests(directory);
    assert.equal(left[0], "r19");
    assert.ok(left.length < 20 && left.length >= 4, `${left.length} entries are left`);
    assert.equal(await flaw(directory), undefined);
  }));

Deno.test("entries that were changed, removed or added in the middle are noticed", () =>
  inDirectory(async (directory) => {
    await write(directory, ["a", "b", "c", "d"]);
    const [path = ""] = pathsIn(directory);
    const lines = Deno.readTextFileSync(path).trimEnd().split("\n");
    const after = async (altered: readonly string[]) => {
      Deno.writeTextFileSync(path, altered.join("\n") + "\n");
      return (await flaw(directory))?.n;
    };
    assert.equal(await after(lines.with(1, (lines[1] ?? "").replace("VmBoot", "VmList"))), 3);
    assert.equal(await after(lines.toSpliced(1, 1)), 2);
    assert.equal(await after(lines.toSpliced(2, 0, lines[1] ?? "")), 3);
    assert.equal(await after(lines), undefined);
  }));

Deno.test("entries that somebody removes from the end of a trail in use are missed", () =>
  inDirectory(async (directory) => {
    await using trail = await AuditTrail.open({ directory, clock });
    for (const request of ["a", "b"]) await trail.append({ request });
    const [path = ""] = pathsIn(directory);
    Deno.writeTextFileSync(path, Deno.readTextFileSync(path).split("\n")[0] + "\n");
    assert.deepEqual(await trail.flaw(), { n: 2, reason: "the newest entries are missing" });
  }));

Deno.test("half a line, as a crash leaves it, is kept, told of, and followed by the next entries", () =>
  inDirectory(async (directory) => {
    await write(directory, ["a", "b"]);
    const [path = ""] = pathsIn(directory);
    Deno.truncateSync(path, Deno.statSync(path).size - 20);
    await write(directory, ["c"]);
    assert.deepEqual(await requests(directory), ["c", "", "a"]);
    assert.equal(await flaw(directory), undefined);
  }));

Deno.test("a file that is empty, as a full disk leaves it, does not look like a change of the trail", () =>
  inDirectory(async (directory) => {
    await write(directory, ["a", "b"]);
    Deno.writeTextFileSync(`${directory}/000000000003.jsonl`, "");
    await write(directory, ["c"]);
    assert.deepEqual(await requests(directory), ["c", "b", "a"]);
    assert.equal(await flaw(directory), undefined);
  }));

Deno.test("texts of clients are cut off, and cannot begin a line of their own", () =>
  inDirectory(async (directory) => {
    await using trail = await AuditTrail.open({ directory, clock });
    await trail.append({ request: "a", note: 'x\n{"n":2}\n' + "y".repeat(10_000) });
    await trail.append({ request: "b" });
    assert.deepEqual(await Array.fromAsync(trail.entries(), ({ request }) => request), ["b", "a"]);
    assert.ok(Deno.statSync(pathsIn(directory)[0] ?? "").size < 1_000);
  }));

Deno.test("an entry that cannot be written is reported and leaves no half line, and the trail continues after it", () =>
  inDirectory(async (directory) => {
    const { stdout } = await new Deno.Command("sh", {
      args: [
        "-c",
        `trap '' XFSZ; ulimit -f 8; exec "$0" run --allow-all --no-check "$1" "$2"`, // at most 4 KiB or 8 KiB
        Deno.execPath(),
        new URL("support/append_until_full.ts", import.meta.url).href,
        directory,
      ],
    }).output();
    assert.match(new TextDecoder().decode(stdout), /^Cannot write the audit log: /);
    assert.ok(Deno.readTextFileSync(pathsIn(directory)[0] ?? "").endsWith("\n"));
    await write(directory, ["later"]);
    assert.equal((await requests(directory))[0], "later");
    assert.equal(await flaw(directory), undefined);
  }));

Deno.test("an entry that arrives just as a write ends does not wait for the next entry", () =>
  inDirectory(async (directory) => {
    const file = Deno.FsFile.prototype, { syncData } = file;
    using undo = new DisposableStack();
    undo.defer(() => file.syncData = syncData);
    for (let ticks = 0; ticks < 8; ticks++) {
      {
        await using trail = await AuditTrail.open({ directory, clock });
        const late = Promise.withResolvers<void>();
        file.syncData = function () {
          file.syncData = syncData;
          const synced = this.syncData();
          inBackground(synced.then(async () => {
            for (let tick = 0; tick < ticks; tick++) await Promise.resolve();
            inBackground(trail.append({ request: `late ${ticks}` }));
            late.resolve();
          }));
          return synced;
        };
        await Promise.all([trail.append({ request: "first" }), late.promise]);
      }
      assert.equal((await requests(directory))[0], `late ${ticks}`);
    }
  }));

Deno.test("a search matches whole fields across blocks, and ends when its client leaves", () =>
  inDirectory(async (directory) => {
    await using trail = await AuditTrail.open({ directory, clock });
    const names = ["ci", "ci2", 'a"b\\', "Zoë\n🙂", ""];
    await Promise.all(
      Array.from(
        { length: 1_500 },
        (_, n) => trail.append({ request: "ci", who: names[n % 5] ?? "", operation: `Op${n % 3}` }),
      ),
    );
    const all = await Array.fromAsync(trail.entries());
    assert.equal(all.length, 1_500);
    for (const who of names) {
      assert.deepEqual(
        await Array.fromAsync(trail.entries({ who, operation: "Op1", before: 1_200 })),
        all.filter((entry) => entry.who === who && entry.operation === "Op1" && entry.n < 1_200),
      );
    }
    assert.equal(await trail.flaw(), undefined);
    await assert.rejects(trail.entries({}, AbortSignal.abort()).next(), /cancelled/);
    await assert.rejects(trail.flaw(AbortSignal.abort()), /cancelled/);
  }));

Deno.test("a user is also found by the name that the web UI shows", () =>
  inDirectory(async (directory) => {
    await using trail = await AuditTrail.open({ directory, clock });
    for (const who of ["ada#1", "ui-ada-7c9547", "adam", "eve#ada"]) {
      await trail.append({ request: "r", who });
    }
    const found = async (who: string) =>
      (await Array.fromAsync(trail.entries({ who }))).map(({ who }) => who);
    assert.deepEqual([await found("ada"), await found("ada#1")], [["ui-ada-7c9547", "ada#1"], ["ada#1"]]);
  }));

Deno.test("blocks of any size give the whole text in both directions, and split no line", () =>
  inDirectory(async (path) => {
    assert.deepEqual(await Array.fromAsync(lineBlocks(path, "end")), []);
    const random = seededRandom(1);
    const characters = [..."ab\né🙂\ufeff"];
    for (let length = 0; length < 60; length++) {
      const text = Array.from({ length }, () => characters[Math.floor(random() * characters.length)]).join(
        "",
      );
      await Deno.writeTextFile(path, text);
      for (const from of ["start", "end"] as const) {
        const blocks = await Array.fromAsync(lineBlocks(path, from, 1 + length % 9));
        if (from === "end") blocks.reverse();
        assert.equal(blocks.join(""), text);
        assert.ok(blocks.slice(0, -1).every((block) => block.endsWith("\n")));
      }
    }
  }));

Deno.test("the check's hashes are those of node:crypto, for lines of any length", () => {
  using hasher = new LineHasher();
  for (const length of [0, 1, 1_023, 1_024, 1_025, 5]) {
    const line = "🙂".repeat(length);
    assert.equal(hasher.hash(line), hashOf(line));
  }
});
