// SPDX-License-Identifier: GPL-2.0-or-later
import type { Terminal } from "../cli/output/terminal.ts";

/** How a step has ended. */
export type Done =
  | "wrote"
  | "kept"
  | "started"
  | "stopped"
  | "opened"
  | "closed"
  | "removed"
  | "sent"
  | "took"
  | "guarded"
  | "failed";

/** Prints the steps of a setup, each when it is done. */
export class Report {
  readonly #out: Terminal;

  constructor(out: Terminal) {
    this.#out = out;
  }

  step(
    done: Done,
    thing: string,
    about?: string,
  ): void {
    this.#out.line(`  ${done.padEnd(8)}${about === undefined ? thing : `${thing.padEnd(39)} ${about}`}`);
  }

  /** Says how to start the services on a host without systemd. */
  manualStart(program: string): void {
    this.line("There is no systemd here, so restart these yourself, in this order:");
    this.line("  libvirtd --listen (with listen_tls = 1 in libvirtd.conf)");
    this.line("  serf agent -config-dir=/etc/serf");
    this.line(`  ${program}`);
  }

  line(text = ""): void {
    this.#out.line(text);
  }
}
