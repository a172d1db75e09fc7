// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Receiver } from "../../../../lib/cluster/gossip/receiver.ts";
import type { HostMember } from "../../../../lib/cluster/members/members.ts";
import { Metrics } from "../../../../lib/diagnostics/metrics.ts";
import { Runstate } from "../../../../lib/model/enums.ts";
import { encodeVmEvent, RECORD_NAMES } from "../../../../lib/wire/records.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const [SELF, OTHER, STRANGER] = [numberedUuid(1), numberedUuid(2), numberedUuid(3)];

function eventOf(host: string): Uint8Array<ArrayBuffer> {
  const event = { uuid: numberedUuid(9), host, runstate: Runstate.running, ts: 1 };
  const payload = encodeVmEvent(event, { epoch: 1, seq: 1, digest: "0".repeat(16) });
  assert.ok(payload);
  return payload;
}

Deno.test("records of other hosts are counted as accepted or refused", () => {
  const metrics = new Metrics();
  const receiver = new Receiver({
    origin: { uuid: SELF, stamp: { epoch: 1, seq: 1, digest: "0".repeat(16) } },
    member: (uuid) => uuid === STRANGER ? undefined : { peer: { uuid } } as HostMember,
    isDismissed: () => false,
    budget: { heard() {} },
    replicas: { receive() {} },
    prototypes: { receive() {} },
    onLaterEpoch() {},
    onNonsense() {},
    metrics,
    clock: () => 301,
  });
  receiver.receive(RECORD_NAMES.event, eventOf(OTHER));
  receiver.receive(RECORD_NAMES.event, eventOf(SELF));
  receiver.receive(RECORD_NAMES.event, eventOf(STRANGER));
  receiver.receive(RECORD_NAMES.event, new Uint8Array([1, 2, 3]));
  receiver.receive("deploy", new Uint8Array([1, 2, 3]));
  assert.deepEqual(
    metrics.text().split("\n").filter((line) => /^virtxd.*(result|0\.25|0\.5|_count)/.test(line)),
    [
      'virtxd_gossip_records_total{result="accepted"} 1',
      'virtxd_gossip_records_total{result="refused"} 2',
      'virtxd_gossip_event_delay_seconds_bucket{le="0.25"} 0',
      'virtxd_gossip_event_delay_seconds_bucket{le="0.5"} 1',
      "virtxd_gossip_event_delay_seconds_count{} 1",
    ],
  );
});
