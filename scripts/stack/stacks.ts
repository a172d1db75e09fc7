// SPDX-License-Identifier: GPL-2.0-or-later
/** A stack is a Debian with a QEMU and a libvirt that users have. */
export interface Stack {
  readonly name: string;
  readonly title: string;
  /** The suite, as fresh_root.sh takes it. */
  readonly suite: string;
  /** The packages that a user takes from the suite's backports. The lab's own packages have to match them. */
  readonly backports: readonly string[];
}

/** The stacks beside plain Debian 12, on which all other tests run. */
export const STACKS: readonly Stack[] = [
  {
    name: "backports",
    title: "Debian 12 with backports",
    suite: "bookworm-backports",
    backports: ["libvirt-daemon", "qemu-system-x86"],
  },
  { name: "trixie", title: "Debian 13", suite: "trixie", backports: [] },
  { name: "sid", title: "Debian unstable", suite: "sid", backports: [] },
];

/** @throws Error if there is no stack of this name */
export function stackNamed(name: string): Stack {
  const stack = STACKS.find((stack) => stack.name === name);
  if (stack !== undefined) return stack;
  throw new Error(`There is no stack "${name}". The stacks are ${STACKS.map(({ name }) => name).join(", ")}`);
}
