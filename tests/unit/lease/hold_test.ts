// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { HeldLeases } from "../../../lib/lease/hold/held_leases.ts";
import { HoldFiles } from "../../../lib/lease/hold/hold_files.ts";
import { Holds } from "../../../lib/lease/hold/holds.ts";
import { decodeMessage, encodeMessage, type HoldMessage } from "../../../lib/lease/hold/messages.ts";
import { parseStatus } from "../../../lib/lease/hold/sanlock_client.ts";
import { GuestHold, type HoldSight } from "../../../lib/model/hold/guest_hold.ts";
import { monotonicS } from "../../../lib/posix/monotonic.ts";
import { TempDir } from "../../support/temp_dir.ts";

const TIMING = { ioTimeoutS: 10, fireTimeoutS: 60 };
const SPACE = "__VIRTX__DISKS__";

function statusText(place: string): string {
  return `daemon virt1
    use_watchdog=1
    max_worker_threads=8
p -1 helper
    ci=1
p 100 web
    cmd_active=0
p 200 db
    cmd_active=8
p 300 lvmlockd
s other:1:/dev/vg/lock:0
    renewal_last_success=5
${place}r ${SPACE}:a:/vms/lock/a/a:0:3 p 100
    list=held
r ${SPACE}:b:/vms/lock/b/b:0:1 p 200 REM
    list=rem
r other:c:/dev/vg/lock:65536:1 p 300
`;
}

Deno.test("sanlock's status shows the last renewal, and which process has which lease at which version", async () => {
  const place = (mark: string) => `s ${SPACE}:1:/vms/lock/${SPACE}:0${mark}\n    renewal_last_success=77\n`;
  assert.deepEqual(parseStatus(statusText(place(""))), {
    renewedAtS: 77,
    isOutside: false,
    workers: 8,
    usesWatchdog: true,
    processes: new Map([
      [100, [{ key: "a", text: `${SPACE}:a:/vms/lock/a/a:0:3`, isOurs: true }]],
      [200, []],
      [300, [{ key: "c", text: "other:c:/dev/vg/lock:65536:1", isOurs: false }]],
    ]),
  });
  for (const [text, isOutside] of [[place(" ADD"), false], [place(" REM"), false], ["", true]] as const) {
    const status = parseStatus(statusText(text));
    assert.deepEqual([status?.renewedAtS, status?.isOutside], [undefined, isOutside]);
  }
  await fc.assert(fc.property(fc.string(), (text) => parseStatus(text) === undefined));
});

Deno.test("a message counts only with its key, and with every byte as it was sent", async () => {
  const message: HoldMessage = {
    kind: "answer",
    echo: ["n", 1.5],
    host: "a",
    isPromised: true,
    isHolding: false,
  };
  const datagram = encodeMessage(message, "key");
  assert.deepEqual(decodeMessage(datagram, "key"), message);
  assert.equal(decodeMessage(datagram, "other"), undefined);
  for (const [at, byte] of datagram.entries()) {
    assert.equal(decodeMessage(datagram.with(at, byte ^ 1), "key"), undefined);
    assert.equal(decodeMessage(datagram.subarray(0, at), "key"), undefined);
  }
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 80 }), (bytes) => decodeMessage(bytes, "key") === undefined),
  );
});

const LATE: HoldSight<string> = {
  renewalAgeS: 60,
  isOutside: false,
  peers: [],
  workers: 2,
  candidates: () => ["db", "web", "test"],
  stateOf: () => "released",
};

Deno.test("a hold takes as many guests as sanlock has workers, the most important first", () => {
  const hold = new GuestHold<string>(TIMING);
  assert.deepEqual(hold.step(1_000, LATE), [
    { kind: "arm", expiresAtS: 1_080 },
    { kind: "release", guest: "db" },
    { kind: "release", guest: "web" },
  ]);
  assert.deepEqual(hold.step(1_001, LATE), [{ kind: "arm", expiresAtS: 1_081 }]);
});

Deno.test("a guest whose lease has another version is killed, and keeps the watchdog armed until it exits", () => {
  const hold = new GuestHold<string>(TIMING);
  hold.step(1_000, { ...LATE, workers: 1 });
  const back = { ...LATE, renewalAgeS: 1 };
  assert.deepEqual(hold.step(1_010, { ...back, stateOf: () => "lost" }), [{ kind: "kill", guest: "db" }]);
  assert.deepEqual(hold.step(1_011, { ...back, stateOf: () => "leased" }), [{ kind: "kill", guest: "db" }]);
  assert.deepEqual(hold.step(1_012, { ...back, stateOf: () => "exited" }), [{
    kind: "arm",
    expiresAtS: undefined,
  }]);
});

Deno.test("a quiet host takes a free lease only if its last owner surely holds no guest", async () => {
  await using dir = await TempDir.create();
  const files = new HoldFiles(dir.path);
  const hosts = new Map([[1, "self"], [2, "silent"], [3, "old"], [4, "off"]]);
  const holds = new Holds(files, (host) => ({ address: "127.0.0.1", canHold: host !== "old" }));
  const leases = new HeldLeases({
    holds,
    hostUuid: "self",
    hostName: (uuid) => uuid,
    timing: () => TIMING,
    lastOwner: (key) => Promise.resolve(Number(key) || undefined),
    hostsById: () => Promise.resolve(hosts),
    isOff: (id) => Promise.resolve(id === 4),
  });
  const service = { pid: 1, startedAt: "" };
  const refusal = { code: "lease_held", message: /host silent had the lease last.*again in 140 s/ };

  holds.noteJoin(1);
  await leases.requireUnheld(["new", "1", "3", "4"]);
  await assert.rejects(leases.requireUnheld(["2"]), refusal);

  files.join.write({ generation: 1, atS: monotonicS() - 140 });
  holds.noteJoin(1);
  await leases.requireUnheld(["2"]);

  files.state.write({ service, guests: [], promisedAtS: monotonicS() });
  await assert.rejects(leases.requireUnheld(["1"], new Map([["1", 2]])), refusal);

  const guest = { ...service, vm: "db", statusFile: "", leases: [{ key: "1", text: "" }] };
  files.state.write({ service, guests: [guest] });
  await assert.rejects(leases.requireUnheld(["1"]), /about to get lease 1 back/);
});
