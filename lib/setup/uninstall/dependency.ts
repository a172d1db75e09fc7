// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What ties a host to virtxd, or to this version of it. The core and each feature declare their own, and
 * `virtxd uninstall` and the manual's table both read these declarations.
 */
import type { PREVIOUS_VERSION } from "../../model/cluster/previous_release.ts";
import type { SetupTools } from "../setup_tools.ts";
import type { HostSurvey } from "./host_survey.ts";

/** What a host is left with. */
export type Destination = "libvirt" | typeof PREVIOUS_VERSION;

interface Declaration {
  readonly matters: Destination;
  /** What it is, as a heading for the names that are found. */
  readonly what: string;
  /** The capabilities whose loss it describes. A test requires each new one to be named somewhere. */
  readonly capabilities?: readonly string[];
}

/** Returns the names of the objects concerned. @throws VirtxError if that cannot be known */
export type Finder = (host: HostSurvey) => Promise<readonly string[]>;

/** Something that the administrator has to resolve (an obstacle), or to know (a warning). */
export interface Caveat extends Declaration {
  /** An obstacle could lose data, start a VM twice or not at all, or end a safeguard. */
  readonly kind: "obstacle" | "warning";
  /** A whole sentence. Like `todo`, it may have Markdown's backticks. */
  readonly effect: string;
  readonly todo?: string;
  /** Without it, it applies to every host. */
  readonly find?: Finder;
}

/** Something of virtxd's own, which the command removes. */
export interface Trace extends Declaration {
  readonly kind: "trace";
  /** It also checks that the removal is possible. After an interruption, only `removeStopped` runs. */
  readonly find: Finder;
  /** Runs while virtxd still does. */
  readonly remove?: (host: HostSurvey) => Promise<void>;
  /** Runs afterwards, even if nothing was found. For `libvirt`, virtxd has been stopped by then. */
  readonly removeStopped?: (tools: SetupTools) => Promise<void>;
}

export type Dependency = Caveat | Trace;

/** The names of some objects, for a {@link Finder}. */
export function namesOf<Item extends { readonly name: string }>(
  { items }: { readonly items: readonly Item[] },
  matches: (item: Item) => unknown = () => true,
): readonly string[] {
  return items.filter(matches).map(({ name }) => name);
}
