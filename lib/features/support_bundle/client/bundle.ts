// SPDX-License-Identifier: GPL-2.0-or-later
/** Puts a bundle together. A client does that, so that no host has to hold the logs of all others. */
import type { HostSupport } from "../../../model/api.gen.ts";
import { errorMessage } from "../../../model/error.ts";
import { awaitedLater } from "../../../std/background.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import { filledUp, TAR_BLOCK, tarHeader } from "../../../std/tar_header.ts";
import { redactedJson } from "../../../model/redact.ts";

export const PRIVACY_NOTE = "Keys, tokens and passwords are left out, but names and addresses are not. " +
  "Look through the bundle before you share it.";

const CLUSTER_FILES = {
  "hosts": "GET /hosts",
  "problems": "GET /problems",
  "vms": "GET /vms",
  "operations": "GET /operations",
  "storage": "GET /storage",
  "host-settings": "GET /placement/hosts",
  "ha": "GET /ha",
  "networks": "GET /networks",
  "firewalls": "GET /firewalls",
  "backup-jobs": "GET /backup-jobs",
  "snapshot-jobs": "GET /snapshot-jobs",
  "replicas": "GET /replicas",
} as const;
/** Users keep all sorts of things in custom fields, and the result of an operation can be a definition. */
const FREE_FORM_FIELDS = ["custom", "customs", "description", "result"];

const CLUSTER_MS = 30_000;
/** Longer than a host waits for its doctor. */
const HOST_MS = 200_000;
const HOSTS_AT_ONCE = 16;

/** What could not be collected. */
export type Gap = HostSupport["missing"][number];

export interface BundleSources {
  readonly hosts: readonly { readonly uuid: string; readonly name: string }[];
  readonly readCluster: (
    route: (typeof CLUSTER_FILES)[keyof typeof CLUSTER_FILES],
    timeoutMs: number,
  ) => Promise<unknown>;
  readonly readHost: (uuid: string, timeoutMs: number) => Promise<HostSupport>;
  /** The program that collects it. */
  readonly client: string;
  readonly now: number;
  readonly report: (progress: string) => void;
}

export interface Bundle {
  /** A .tar.gz. */
  readonly archive: Uint8Array<ArrayBuffer>;
  readonly gaps: readonly Gap[];
}

/** Whatever fails is a gap, since bundles are made when things are broken. */
export async function collectBundle(sources: BundleSources): Promise<Bundle> {
  const { hosts, client, now } = sources;
  const gzip = new CompressionStream("gzip");
  const packed = awaitedLater(new Response(gzip.readable).arrayBuffer());
  const writer = gzip.writable.getWriter();
  const add = (name: string, text: string): Promise<void> => writer.write(tarEntry(name, text, now));
  const gaps: Gap[] = [];
  const orGap = (name: string, work: () => Promise<void>): Promise<void> =>
    work().catch((error) => void gaps.push({ name, reason: errorMessage(error) }));

  sources.report("Collecting the cluster's state");
  await Promise.all(
    Object.entries(CLUSTER_FILES).map(([topic, route]) => {
      const name = `cluster/${topic}.json`;
      return orGap(
        name,
        async () =>
          await add(name, redactedJson(await sources.readCluster(route, CLUSTER_MS), FREE_FORM_FIELDS)),
      );
    }),
  );

  let done = 0;
  const report = (): void => sources.report(`Collecting logs: ${done} of ${hosts.length} hosts`);
  report();
  const directories = new Set<string>();
  await forEachConcurrently(HOSTS_AT_ONCE, hosts.entries(), async ([index, host]) => {
    const plain = `hosts/${fileName(host.name, 24)}`;
    const directory = directories.has(plain) ? `${plain}~${index}` : plain;
    directories.add(directory);
    await orGap(directory, async () => {
      const { files, missing } = await sources.readHost(host.uuid, HOST_MS);
      for (const { name, text } of files) await add(`${directory}/${fileName(name, 50)}`, text);
      gaps.push(...missing.map(({ name, reason }) => ({ name: `${directory}/${name}`, reason })));
    });
    done++;
    report();
  });

  await add("bundle.json", redactedJson({ created: new Date(now).toISOString(), client, missing: gaps }));
  await writer.write(new Uint8Array(2 * TAR_BLOCK));
  await writer.close();
  return { archive: new Uint8Array(await packed), gaps };
}

/** Hosts choose these names, and a tar header has 100 bytes for the whole path. */
function fileName(name: string, length: number): string {
  return name.replace(/^\.|[^\w.-]/g, "_").slice(0, length) || "_";
}

function tarEntry(name: string, text: string, now: number): Uint8Array<ArrayBuffer> {
  const content = new TextEncoder().encode(text);
  const entry = new Uint8Array(TAR_BLOCK + filledUp(content.length));
  entry.set(tarHeader(`virtx-support/${name}`, content.length, now));
  entry.set(content, TAR_BLOCK);
  return entry;
}
