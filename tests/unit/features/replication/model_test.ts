// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { intervalText, parseMap } from "../../../../lib/features/replication/client/replicas.ts";
import { differences } from "../../../../lib/features/replication/model/pieces.ts";
import { HEADER_BYTES, parseFrames, writeHeader } from "../../../../lib/model/storage/disk_frames.ts";
import type { Range } from "../../../../lib/model/storage/disk_ranges.ts";
import {
  type History,
  nextMerge,
  withoutLayer,
  withPoint,
} from "../../../../lib/features/replication/model/points.ts";
import {
  afterYielding,
  objectionToStart,
  type Standing,
} from "../../../../lib/features/replication/model/roles.ts";
import { DEFAULT_SETTINGS } from "../../../../lib/features/replication/model/settings.ts";
import type { Replication } from "../../../../lib/features/replication/schema/objects.ts";
import { faultsOf, replicaStatus, sourceStatus } from "../../../../lib/features/replication/server/status.ts";
import { parseDuration } from "../../../../lib/cli/output/units.ts";
import { isInvalid } from "../../../../lib/model/error.ts";

const SEEDED = { seed: 1 };

Deno.test("the differences cover every block with data on either side exactly once", async () => {
  const blocks = fc.array(fc.boolean(), { minLength: 12, maxLength: 12 });
  const ranges = (flags: boolean[]): Range[] =>
    flags.flatMap((has, offset) => has ? [{ offset, length: 1 }] : []);
  await fc.assert(
    fc.property(blocks, blocks, (source, replica) => {
      const wanted = source.flatMap((has, at) =>
        has || replica[at] ? [`${at} ${!has ? "zero" : replica[at] ? "compare" : "fill"}`] : []
      );
      const found = Array.from(
        differences(ranges(source), ranges(replica)),
        (one) => `${one.offset} ${one.action}`,
      );
      assert.deepEqual(found, wanted);
    }),
    SEEDED,
  );
});

Deno.test("frames stay within the disk and the body, or are refused", async () => {
  const range = fc.record({ offset: fc.nat(300), length: fc.nat(40) });
  await fc.assert(
    fc.property(range, fc.boolean(), fc.uint8Array({ maxLength: 60 }), (written, isZero, rest) => {
      const body = new Uint8Array([...new Uint8Array(HEADER_BYTES), ...rest]);
      writeHeader(body, 0, written, isZero);
      const exact = body.subarray(0, HEADER_BYTES + (isZero ? 0 : written.length));
      const isSound = written.length > 0 && written.offset + written.length <= 256 &&
        (isZero || rest.length >= written.length);
      if (!isSound) return assert.throws(() => parseFrames(exact, 256), isInvalid);
      assert.deepEqual(parseFrames(exact, 256), [{
        ...written,
        data: isZero ? undefined : exact.subarray(HEADER_BYTES),
      }]);
    }),
    SEEDED,
  );
});

Deno.test("every kept point shows the same during and after the merges", async () => {
  const cycles = fc.array(fc.record({ block: fc.option(fc.nat(3)), keep: fc.nat(3) }), { maxLength: 12 });
  await fc.assert(
    fc.property(cycles, (steps) => {
      const layers = new Map<string, Record<number, number>>([["base", {}]]);
      const view = (files: readonly string[]) => Object.assign({}, ...files.map((file) => layers.get(file)));
      const expected = new Map<string, object>();
      let history: History = { points: [] };
      const verify = () => {
        for (const { id, disks } of history.points) {
          assert.deepEqual(view(disks[0]?.files ?? []), expected.get(id));
        }
      };
      for (const [n, { block, keep }] of steps.entries()) {
        const files = [
          ...history.points.at(-1)?.disks[0]?.files ?? ["base"],
          ...block === null ? [] : [`${n}`],
        ];
        if (block !== null) layers.set(`${n}`, { [block]: n });
        const disk = { key: "a", path: "/a", bytes: 4, pool: "/vms", files, basis: "" };
        expected.set(`${n}`, view(files));
        history = withPoint(history, { id: `${n}`, taken: n, disks: [disk], state: { xml: "" } }, keep);
        for (let merge = nextMerge(history); merge; merge = nextMerge(history)) {
          const [base = "", layer = ""] = merge.files.slice(-2);
          layers.set(base, view([base, layer]));
          verify(); // as after a kill
          history = withoutLayer(history, layer);
        }
        verify();
        assert.equal(history.points.at(-1)?.taken, n);
        assert.ok((history.points.at(-1)?.disks[0]?.files.length ?? 0) <= keep + 1);
      }
    }),
    SEEDED,
  );
});

Deno.test("a source only starts its VM if the remote can have none", () => {
  const remote = (role: Standing["role"], generation: number, more: Partial<Standing> = {}): Standing => ({
    role,
    generation,
    hasVm: false,
    isRunning: false,
    ...more,
  });
  const hasVm = true;
  assert.equal(objectionToStart(2, remote("replica", 2)), undefined);
  assert.equal(objectionToStart(2, remote("none", 0)), undefined);
  assert.equal(objectionToStart(2, remote("superseded", 1, { hasVm })), undefined);
  assert.equal(objectionToStart(2, remote("source", 3, { hasVm })), "superseded");
  assert.equal(objectionToStart(2, remote("promoting", 2)), "promoting");
  assert.equal(objectionToStart(2, remote("none", 0, { hasVm })), "rival");
  assert.equal(objectionToStart(2, remote("source", 2, { hasVm })), "rival");
  assert.equal(objectionToStart(2, remote("superseded", 1, { hasVm, isRunning: true })), "rival");

  assert.equal(afterYielding(2, "p", remote("replica", 2)), "resume");
  assert.equal(afterYielding(2, "p", remote("promoting", 2)), "wait");
  assert.equal(afterYielding(2, "p", remote("source", 3, { origin: "p" })), "retire");
  assert.equal(afterYielding(2, "p", remote("source", 3, { origin: "q" })), "superseded");
  assert.equal(afterYielding(2, undefined, remote("source", 3)), "superseded");
  assert.equal(afterYielding(2, "p", remote("none", 0, { hasVm })), "superseded");
});

Deno.test("a late replica is a problem on both sides, but a first copy that goes on is none", () => {
  const now = 3_600_000;
  const settings = { ...DEFAULT_SETTINGS, every: 60 };
  const record: Replication = {
    vm: "u",
    name: "web",
    remote: "r",
    role: "source",
    generation: 1,
    settings,
    isArmed: false,
  };
  const sending = {
    since: 0,
    generation: 1,
    dueAt: 0,
    setbacks: 0,
    error: "",
    activity: "",
    sentTotal: 0,
    isComparing: true,
    isQueued: false,
    verification: { verified: 0 },
    verifiesFrom: 0,
  };
  const site = { monitor: { domain: () => undefined }, clock: () => now } as unknown as Parameters<
    typeof faultsOf
  >[0];
  const reasons = (status: ReturnType<typeof sourceStatus>, old: string[] = []) =>
    Array.from(faultsOf(site, [status], old).values(), ({ code, reason }) => `${code}: ${reason}`);
  const kept = (taken: number) =>
    replicaStatus(
      { ...record, role: "replica" },
      { remote: "r", size: 1, points: [{ id: "p", taken }] },
      "",
      now,
    );

  assert.deepEqual(reasons(sourceStatus(record, sending, now)), []);
  assert.deepEqual(reasons(sourceStatus(record, { ...sending, error: "no line" }, now)), [
    'replica_late: the replica of "web" is not being updated: no line',
  ]);
  const queued = { ...sending, isComparing: false, isQueued: true };
  assert.deepEqual(reasons(sourceStatus(record, queued, now)), []);
  assert.equal(reasons(sourceStatus({ ...record, isArmed: true }, queued, now)).length, 1);
  assert.deepEqual(reasons(kept(now - 240_000)), []);
  assert.deepEqual(reasons(kept(now - 360_000)), ['replica_late: the replica of "web" is 6 minutes old']);
  assert.match(
    reasons(sourceStatus(record, sending, now), ["virt3"]).join(),
    /^replication_unguarded: virt3 /,
  );
});

Deno.test("intervals and maps are read as they are shown", async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 10, max: 604_800 }),
      (s) => parseDuration(intervalText(s), "") === 1_000 * s,
    ),
    SEEDED,
  );
  assert.deepEqual(parseMap(["br0=network:lan", "none"], "--net"), { br0: "network:lan" });
  for (const pair of ["br0", "=a", "a=", "a=b=c"]) {
    assert.throws(() => parseMap([pair], "--net"), /--net must be FROM=TO/);
  }
});
