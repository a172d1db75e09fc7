// SPDX-License-Identifier: GPL-2.0-or-later
/** Recognises the passwords that an attacker tries first. Its list is large, so import it on demand. */
import { ZxcvbnFactory } from "@zxcvbn-ts/core";
import { adjacencyGraphs, dictionary } from "@zxcvbn-ts/language-common";

/** Below this score, zxcvbn expects a password to fall within 100 million guesses. */
const SCORE_MIN = 3;
/** What follows adds only strength, and judging it would hold up the event loop. */
const JUDGED_LENGTH = 64;
/** The words that suggest themselves here. The manual's page on accounts lists them. */
const CONTEXT_WORDS = [
  ...["virtx", "virtxd", "libvirt", "qemu", "kvm", "hypervisor", "cluster", "host", "server"],
  ...["root", "admin", "administrator", "operator", "viewer"],
];

/** Keep one, since it takes a tenth of a second to rank the list. */
export class GuessablePasswords {
  readonly #estimator = new ZxcvbnFactory({ dictionary, graphs: adjacencyGraphs, maxLength: JUDGED_LENGTH });

  /**
   * Whether a password is a leaked one, a word of this site, or a simple pattern or combination of those.
   * @param names of the user, the team and the hosts
   */
  has(password: string, names: readonly string[]): boolean {
    const parts = names.flatMap((name) => [name, ...name.split(/[._@-]/)]).filter((part) => part.length > 1);
    const words = [...new Set([...parts, ...CONTEXT_WORDS])];
    return this.#estimator.check(password.normalize("NFKC"), words).score < SCORE_MIN;
  }
}
