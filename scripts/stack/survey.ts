// SPDX-License-Identifier: GPL-2.0-or-later
/** `survey.ts STACK`: runs in a stack's root, and prints its versions and whether its QEMU loses writes. */
import { must } from "../command.ts";
import { print } from "../progress.ts";
import { probeLostWrites } from "./lost_write_probe.ts";
import { stackNamed, surveyLines } from "./stacks.ts";

async function versionOf(name: string): Promise<string> {
  return await must(["dpkg-query", "--show", "--showformat=${Version}", name]);
}

const stack = stackNamed(Deno.args[0] ?? "");
const versions = { qemu: await versionOf("qemu-system-x86"), libvirt: await versionOf("libvirt0") };
print(`${surveyLines(stack, versions, await probeLostWrites()).join("\n")}\n`);
