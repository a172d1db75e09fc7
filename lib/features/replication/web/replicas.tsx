// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { age, counted } from "../../../cli/output/human.ts";
import type { Replica } from "../../../model/api.gen.ts";
import { call } from "../../../page/live/calls.ts";
import { useListed } from "../../../page/live/listed.ts";
import { confirmed, dateText, twoLines } from "../../../page/objects/common.tsx";
import { Note } from "../../../page/parts/basics.tsx";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { Badge, capitalised } from "../../../page/parts/states.tsx";
import { bytesText, directionOf, intervalText, noteOf, stateOf } from "../client/replicas.ts";
import {
  editReplication,
  promote,
  remove,
  REPLICATE,
  REPLICATE_MATCHING,
  switchOver,
  test,
} from "./replica_forms.tsx";
import { advised } from "../../../page/parts/advice.tsx";

const REFRESH_MS = 5_000;

export function Replicas(): JSX.Element {
  const { value, error } = useListed("GET /replicas", {}, REFRESH_MS);
  return (
    <List
      title="Replicas"
      rows={value?.items}
      error={error}
      name={({ name }) => name}
      id={({ uuid }) => uuid}
      empty="No VM is replicated. Replicas are kept in another cluster, which you add under Remotes."
      columns={[
        [
          "VM",
          ({ name, sourcestate }) =>
            sourcestate === "stopped" ? twoLines(name, "Stopped at its source") : name,
        ],
        ["Direction", (replica) => twoLines(directionOf(replica), `Every ${intervalText(replica.every)}`)],
        ["State", (replica) => twoLines(<State replica={replica} />, advised(noteOf(replica)))],
        [
          "Data as of",
          ({ synced }) =>
            synced > 0 && twoLines(`${age(synced, Date.now())} ago`, dateText(synced, "medium")),
        ],
        ["Verified", ({ verified }) => verified ? `${age(verified, Date.now())} ago` : "Never"],
        !!value?.items.some(({ size }) => size > 0) &&
        [
          "Size here",
          ({ size, points }) => size > 0 && twoLines(bytesText(size), counted(points.length, "point")),
        ],
        !!value?.items.some(({ losses }) => losses?.length) &&
        ["If it moves", ({ losses = [] }) => advised(capitalised(losses.join("; ")))],
      ]}
      actions={[REPLICATE, REPLICATE_MATCHING]}
      rowActions={offersFor}
    >
      {value?.items.some(({ role }) => role === "superseded") && (
        <Note tone="bad">
          An outdated VM cannot start here, because its replica was promoted. Fail it back to replicate it
          again.
        </Note>
      )}
    </List>
  );
}

function State({ replica }: { readonly replica: Replica }): JSX.Element {
  const state = stateOf(replica);
  const isBusy = ["waiting", "copying", "handing over", "promoting"].includes(state);
  const tone = state === "ok" ? "good" : state === "outdated" ? "bad" : isBusy ? "busy" : "warn";
  return <Badge tone={tone} text={state === "ok" ? "OK" : state} />;
}

function offersFor(replica: Replica): readonly Offer[] {
  const { uuid, name, role, remote, points } = replica;
  const isSource = role === "source";
  const isComplete = role === "replica" && points.length > 0;
  const whyNot = role === "replica" && !isComplete && "its first copy is not complete";
  return [
    confirmed("Sync", `${name} now`, {
      may: isSource && "admin",
      call: call("POST /replicas/{uuid}/sync", { uuid }),
      words: ["replica", "sync", name],
      effects: [`The changes of ${name} are sent to ${remote}.`],
      done: `The replica of ${name} is up to date.`,
    }),
    { label: "Switch over", may: isSource && "admin", run: () => switchOver(replica) },
    { label: "Edit", may: isSource && "admin", run: () => editReplication(replica) },
    confirmed("Verify", `the replica of ${name}`, {
      may: isSource && "admin",
      call: call("POST /replicas/{uuid}/verify", { uuid }),
      words: ["replica", "verify", name],
      effects: [
        `This cluster and ${remote} read all data of ${name}, and compare it by hashes.`,
        "A difference is repaired, and reported as a problem.",
      ],
      done: `The replica of ${name} now matches its VM.`,
    }),
    { label: "Test", may: isComplete && "admin", whyNot, run: () => test(replica) },
    { label: "Promote", may: isComplete && "admin", whyNot, isDangerous: true, run: () => promote(replica) },
    confirmed("Fail back", name, {
      may: role === "superseded" && "admin",
      isDangerous: true,
      call: call("POST /replicas/{uuid}/failback", { uuid }),
      words: ["replica", "failback", name, "--yes"],
      effects: [
        `The outdated ${name} goes to the trash, with what it wrote after its last cycle.`,
        `This cluster then gets a replica, and a switchover at ${remote} brings the VM back.`,
      ],
      done: `${name} is now replicated from ${remote}.`,
    }),
    {
      label: role === "replica" ? "Delete" : "End replication",
      may: role !== "promoting" && "admin",
      isDangerous: true,
      run: () => remove(replica),
    },
  ];
}
