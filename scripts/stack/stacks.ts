// SPDX-License-Identifier: GPL-2.0-or-later
import type { ProbeResult } from "./lost_write_probe.ts";

/** A stack is a Debian with a QEMU and a libvirt that users have. */
export interface Stack {
  readonly name: string;
  readonly title: string;
  /** The suite, as fresh_root.sh takes it. */
  readonly suite: string;
  /** The packages that a user takes from the suite's backports. The lab's own packages have to match them. */
  readonly backports: readonly string[];
  /** Whether the tests rely on its QEMU to lose writes during a mirror's first scan. */
  readonly losesWrites?: true;
  /** Whether its libvirt and QEMU are reshaped as RHEL and SUSE package them. */
  readonly isModular?: true;
  /** Whether it runs all tests of data and leases, and not only the writing guests. */
  readonly runsEngineTests?: true;
  /** Whether it has the newest libvirt, and so also runs the tests of definitions. */
  readonly isNewest?: true;
}

/** The stacks beside plain Debian 12, on which all other tests run. */
export const STACKS: readonly Stack[] = [
  {
    name: "backports",
    title: "Debian 12 with backports",
    suite: "bookworm-backports",
    backports: ["libvirt-daemon", "qemu-system-x86"],
    losesWrites: true,
  },
  { name: "trixie", title: "Debian 13", suite: "trixie", backports: [], runsEngineTests: true },
  { name: "sid", title: "Debian unstable", suite: "sid", backports: [], isNewest: true },
  {
    name: "modular",
    title: "Debian 13 in the shape of RHEL",
    suite: "trixie",
    backports: [],
    isModular: true,
  },
];

/** @throws Error if there is no stack of this name */
export function stackNamed(name: string): Stack {
  const stack = STACKS.find((stack) => stack.name === name);
  if (stack !== undefined) return stack;
  throw new Error(`There is no stack "${name}". The stacks are ${STACKS.map(({ name }) => name).join(", ")}`);
}

/** Describes a stack, in lines that the test runner shows. */
export function surveyLines(
  stack: Stack,
  { qemu, libvirt }: { readonly qemu: string; readonly libvirt: string },
  { written, lost }: ProbeResult,
): readonly string[] {
  const lines = [
    `NOTE: ${stack.name} is ${stack.title}, with QEMU ${qemu} and libvirt ${libvirt}.`,
    `NOTE: Without virtxd, the QEMU of ${stack.name} lost ${lost} of ${written} writes during a merge's first scan.`,
  ];
  if (stack.losesWrites && lost === 0) {
    lines.push(
      `WARNING: ${stack.name} no longer has the lost-write defect (QEMU's issue 3273), ` +
        "so its tests no longer show that virtxd avoids it.",
    );
  }
  return lines;
}
