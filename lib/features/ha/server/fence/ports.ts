// SPDX-License-Identifier: GPL-2.0-or-later
/** What the network tells of other hosts. */
export interface Presence {
  /** Whether Serf reaches a host, or this host cannot tell because its own agent is away. */
  mayBeActive(host: string): boolean;
  /** Whether virtxd on a host answers within a moment, whatever Serf says. */
  answers(host: string): Promise<boolean>;
  /** For messages. */
  nameOf(host: string): string;
}
