// SPDX-License-Identifier: GPL-2.0-or-later
/** Asks dpkg and apt which versions of packages this machine has or would get. */
import { unlessMissing } from "../../lib/posix/unless_missing.ts";
import { run } from "../command.ts";

const UNTRANSLATED = { env: { LC_ALL: "C" } };

/** Debian marks the version of each backport, as in 11.3.0-2~bpo12+1. */
const BACKPORT = /~bpo\d/;

/** Returns the version of libvirt that is installed, or else apt's candidate, if it has one. */
export async function libvirtInApt(): Promise<string | undefined> {
  // dpkg answers at once, while apt may have to parse all its lists first.
  const query = ["dpkg-query", "--show", "--showformat=${db:Status-Status} ${Version}\\n", "libvirt0"];
  const installed = /^installed (\S+)/m.exec((await run(query)).stdout)?.[1];
  if (installed !== undefined) return installed;
  const policy = await run(["apt-cache", "policy", "libvirt0"], UNTRANSLATED);
  return /^ +Candidate: (\d\S*)/m.exec(policy.stdout)?.[1];
}

/**
 * Returns the arguments with which apt installs these packages beside those that came from backports. The
 * packages of one source need each other in the same version, but apt takes no backport unless it is asked
 * to. Making backports the target release would replace more than that, such as Debian's own QEMU.
 */
export async function matchingBackports(names: readonly string[]): Promise<readonly string[]> {
  const format = "--showformat=${db:Status-Status} ${source:Package} ${Version}\\n";
  const pins = backportPins((await run(["dpkg-query", "--show", format])).stdout);
  if (pins === "") return names;
  const preferences = await Deno.makeTempFile();
  try {
    const own = await unlessMissing(Deno.readTextFile("/etc/apt/preferences")) ?? "";
    await Deno.writeTextFile(preferences, `${own}\n\n${pins}`);
    const simulate = ["apt-get", "--simulate", `--option=Dir::Etc::Preferences=${preferences}`];
    const plan = await run([...simulate, "install", "--no-install-recommends", ...names], UNTRANSLATED);
    return withPlannedBackports(names, plan.stdout);
  } finally {
    await Deno.remove(preferences);
  }
}

/**
 * Returns the apt_preferences(5) that prefer backports for the source packages that are installed as such.
 * @param installed a line for each package, with its status, its source package and its version
 */
export function backportPins(installed: string): string {
  const sources = new Set<string>();
  for (const [, source = "", version = ""] of installed.matchAll(/^installed (\S+) (\S+)$/gm)) {
    if (BACKPORT.test(version)) sources.add(`src:${source}`);
  }
  if (sources.size === 0) return "";
  return `Package: ${[...sources].join(" ")}\nPin: release a=*-backports\nPin-Priority: 500\n`;
}

/**
 * Adds each backport in apt's plan to the names, with its version.
 * @param plan the output of `apt-get --simulate install`
 */
export function withPlannedBackports(names: readonly string[], plan: string): string[] {
  const wanted = new Map(names.map((name) => [name, name]));
  for (const [, name = "", version = ""] of plan.matchAll(/^Inst (\S+) (?:\[\S+\] )?\((\S+)/gm)) {
    if (BACKPORT.test(version)) wanted.set(name, `${name}=${version}`);
  }
  return [...wanted.values()];
}
