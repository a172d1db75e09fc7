// SPDX-License-Identifier: GPL-2.0-or-later
import { isStreaming } from "../../../lib/domain_xml/copies/streams.ts";
import { until } from "../../../scripts/lab/until.ts";
import type { CliHost } from "../../lab/support/cli_host.ts";

export async function uuidOf(desk: CliHost, name: string): Promise<string> {
  return (await desk.must(`virtx vm get ${name} -o 'template={uuid}'`)).trim();
}

/** Lifts the limit of a running VM's background copy, and waits for its end. */
export async function finishCopy(desk: CliHost, uuid: string): Promise<void> {
  const line = `for disk in sda sdb; do virsh blockjob ${uuid} $disk --bandwidth 0; done
    virsh dumpxml --inactive ${uuid}`;
  const isOver = async (): Promise<true | undefined> =>
    !isStreaming((await desk.must(line)).trim()) || undefined;
  await until("the end of the copy", isOver, 300_000, 1_000).catch(async (cause) => {
    throw new Error((await desk.sh("virtx problem list; virtx operation list")).stdout, { cause });
  });
}
