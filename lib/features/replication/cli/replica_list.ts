// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { type DetailLine, renderDetails } from "../../../cli/output/details.ts";
import { age, instant, instantOrNull } from "../../../cli/output/human.ts";
import { exactMatch } from "../../../client/resolve.ts";
import type { Replica } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { didYouMean } from "../../../model/suggest.ts";
import {
  bytesText,
  directionOf,
  intervalText,
  mapPairs,
  noteOf,
  stateOf,
  verifyText,
} from "../client/replicas.ts";
import { VERIFY_DEFAULT_S } from "../model/settings.ts";

/** Finds a replica by the name or UUID of its VM. @throws VirtxError not_found, ambiguous_name */
export function findReplica(ref: string, all: readonly Replica[]): Replica {
  const replica = exactMatch(ref, all, "VM");
  if (replica) return replica;
  const hint = didYouMean(ref, all.map(({ name }) => name));
  throw new VirtxError("not_found", `There is no replica ${JSON.stringify(ref)}${hint}`);
}

/** `replica list`. */
export async function list({ cluster, printer, now }: Context): Promise<ExitCode> {
  await printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name },
      { heading: "DIRECTION", text: directionOf },
      { heading: "STATE", text: stateOf },
      { heading: "AGE", text: ({ synced }) => synced ? age(synced, now()) : "", right: true },
      { heading: "EVERY", text: ({ every }) => intervalText(every), right: true, spare: 1 },
      { heading: "GENERATION", text: ({ generation }) => String(generation), right: true, wide: true },
      { heading: "UUID", text: ({ uuid }) => uuid, wide: true },
      {
        heading: "NOTE",
        text: noteOf,
        minWidth: 10,
        wraps: true,
      },
      {
        heading: "VERIFIED",
        text: ({ verified }) => verified ? instant(verified) : "never",
        wide: true,
      },
    ],
    record: recordOf,
  }, (await (await cluster()).call("GET /replicas")).items);
  return ExitCode.ok;
}

/** `replica get`. */
export async function get({ cluster, printer, out, now }: Context, input: Input): Promise<ExitCode> {
  const replica = findReplica(
    input.required("replica"),
    (await (await cluster()).call("GET /replicas")).items,
  );
  const { synced, sent, size, bandwidth } = replica;
  const dated = (time: number): string => `${instant(time)}, ${age(time, now())} ago`;
  const lines: readonly DetailLine[] = [
    ["Name", replica.name],
    ["UUID", replica.uuid],
    ["Replicated", `${directionOf(replica)}, every ${intervalText(replica.every)}`],
    ["State", [stateOf(replica), replica.activity].filter(Boolean).join(", ")],
    ["Starts alone", replica.startalone ? "yes: also while the clusters cannot reach each other" : ""],
    ["At the source", replica.sourcestate ?? ""],
    ["Discarded", replica.discarded ? `${dated(replica.discarded)}, by its source` : ""],
    ["Kept until", replica.keptuntil ? instant(replica.keptuntil) : ""],
    ["Error", replica.error],
    ["Obstacle", replica.obstacle],
    ...(replica.losses ?? []).map((loss): DetailLine => ["If it moves", loss]),
    ["Data as of", synced ? dated(synced) : ""],
    ["Verified", replica.verified ? dated(replica.verified) : "never"],
    ["Verify interval", verifyText(replica.verify)],
    ["Difference", replica.difference ?? ""],
    ["Last sent", sent ? bytesText(sent) : ""],
    ["Size", size ? bytesText(size) : ""],
    ["Generation", String(replica.generation)],
    ["Earlier points", `up to ${replica.keep}`],
    ["Bandwidth", bandwidth ? `${bandwidth} MiB/s` : ""],
    ["Pools", mapPairs(replica.pools).join(", ")],
    ["Networks", mapPairs(replica.networks).join(", ")],
    ...replica.points.toReversed().map((
      { id, taken, suspect, held },
    ): DetailLine => [
      `Point ${id.slice(0, 8)}`,
      dated(taken) + (suspect ? ", suspect" : "") + (held ? ", held" : ""),
    ]),
  ];
  const details = (): string =>
    renderDetails([{ lines: lines.filter(([, text]) => text !== "") }], out.colours);
  await printer.one({ name: ({ name }: Replica) => name, record: recordOf }, replica, details);
  return ExitCode.ok;
}

function recordOf(replica: Replica): Readonly<Record<string, unknown>> {
  const { order = null, delay = 0, synced, points } = replica;
  return {
    ...replica,
    order,
    delay,
    losses: replica.losses ?? [],
    startalone: replica.startalone ?? false,
    state: stateOf(replica),
    sourcestate: replica.sourcestate ?? null,
    synced: instantOrNull(synced),
    verify: replica.verify ?? VERIFY_DEFAULT_S,
    verified: instantOrNull(replica.verified ?? 0),
    difference: replica.difference ?? "",
    discarded: instantOrNull(replica.discarded ?? 0),
    keptuntil: instantOrNull(replica.keptuntil ?? 0),
    points: points.map(({ id, taken, suspect = false, held = false }) => ({
      id,
      taken: instant(taken),
      suspect,
      held,
    })),
  };
}
