// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, FunctionComponent } from "preact";
import type { ClusterProblem } from "../../model/api.gen.ts";
import type { Positioned } from "../../std/inserted.ts";
import type { HostRow, VmRow } from "../live/messages.ts";
import type { FoundPoints } from "./restore_point.ts";
import type { Offer } from "./list.tsx";
import type { Foldable, Need, Section } from "./sections.ts";
import type { RemedyControls } from "./remedy_control.ts";

/** What a feature adds to the web UI. The first screen loads this, so it imports its screens on demand. */
export interface WebFeature {
  /** Entries of the main navigation. Here and for tabs, `before` names a path. */
  readonly sections?: readonly Positioned<Section>[];
  /** The first step of a cluster without VMs. */
  readonly newVmOffers?: readonly Offer[];
  /** A figure on the cluster's home page. */
  readonly HomeTile?: FunctionComponent<HomeTileProps>;
  /** Another way to sign in. */
  readonly signIn?: () => Promise<SignInMethod>;
  /** Whether a URL's fragment is for that way, which then also shows in a browser that is signed in. */
  readonly isSignInLink?: (hash: string) => boolean;
  readonly load?: () => Promise<FeatureTabs>;
}

/** A login form. Its child is the core's form for a token, which it shows where that is wanted. */
export type SignInMethod = FunctionComponent<{ readonly children: ComponentChildren }>;

export interface WithFeatures {
  readonly features: readonly WebFeature[];
}

export interface HomeTileProps {
  readonly problems: readonly ClusterProblem[];
}

/** The order of the steps of "Get started". */
export const FIRST_STEPS = [
  "account",
  "network",
  "vm",
  "backup pool",
  "backup job",
  "alerts",
  "second copy",
  "keys",
] as const;

/** Something that the administrator of a new cluster should set up. */
export interface FirstStep {
  readonly id: (typeof FIRST_STEPS)[number];
  readonly title: string;
  /** Undefined if this cluster has no use for the step. */
  readonly check: (signal: AbortSignal) => Promise<StepState | undefined>;
}

export interface StepState {
  readonly isDone: boolean;
  /** What is in place, or why it should be. */
  readonly text: string;
  /** These load their forms on demand. */
  readonly offers?: readonly Offer[];
  readonly link?: readonly [label: string, path: string];
}

export interface FeatureTabs {
  /** Its part of a new cluster's checklist. */
  readonly firstSteps?: readonly FirstStep[];
  /** Tabs in its own sections or in the core's. */
  readonly tabs?: readonly Positioned<Tab>[];
  /** They precede a VM's activity. */
  readonly vmTabs?: readonly VmTab[];
  /** Tiles of a VM's health, on its overview. */
  readonly vmTiles?: readonly FunctionComponent<VmTabProps>[];
  /** Its kinds of a VM's restore points. */
  readonly pointSources?: readonly PointSource[];
  /** What "Add a server" offers beside a host of this cluster. */
  readonly serverKinds?: readonly ServerKind[];
  readonly pairedServers?: PairedServers;
  /** Other ways to get a VM than the form of "Create". */
  readonly createOffers?: readonly CreateOffer[];
  /** They follow the details on a host's overview. */
  readonly hostCards?: readonly HostPart[];
  readonly hostTabs?: readonly HostTab[];
  /** What stands for its commands in the messages of the server. */
  readonly remedies?: RemedyControls;
}

export interface CreateOffer extends Offer {
  readonly hint: string;
}

/** A hook that lists a VM's restore points of one kind. Each loads by itself, since some take long. */
export type PointSource = (props: VmTabProps) => FoundPoints;

export interface ServerKind {
  readonly title: string;
  /** What the site gains by it, and what that takes, in sentences. */
  readonly gives: string;
  readonly needs: string;
  readonly offers: readonly Offer[];
}

/** The servers outside the cluster to which VMs can move. */
export interface PairedServers {
  readonly names: (signal: AbortSignal) => Promise<readonly string[]>;
  /** Opens the form of a move. @param server the one that it proposes */
  readonly move: (vms: readonly VmRow[], server?: string) => Promise<void>;
}

/** A cluster-wide screen. Its section's tabs, "More" and the palette all come from these. */
export interface Tab extends Foldable {
  /** SECTION/TAB */
  readonly path: string;
  readonly title: string;
  readonly Screen: FunctionComponent;
  /** The command that shows the same. */
  readonly command: string;
  /** Other words by which the palette finds it. */
  readonly keywords: string;
  readonly needs?: Need;
  /** Forms that the palette opens, by their commands. */
  readonly forms?: readonly (readonly [Offer, string])[];
}

export interface VmTabProps {
  readonly vm: VmRow;
  /** Whether it is known to have deletion protection. */
  readonly isProtected: boolean;
  /** Whether it is known to be isolated from its networks. */
  readonly isIsolated?: boolean;
}

export interface VmTab {
  /** The last part of its URL. */
  readonly path: string;
  readonly title: string;
  readonly Screen: FunctionComponent<VmTabProps>;
  /** Makes it the lower part of that tab of the core. Its own URL then shows that tab. */
  readonly within?: "network" | "activity";
  /** Makes it a view of the tab "Restore points", for managing one kind of them. */
  readonly isRestoreView?: boolean;
  readonly needs?: Need;
}

interface HostPart {
  readonly Screen: FunctionComponent<{ readonly host: HostRow }>;
  readonly needs?: Need;
}

interface HostTab extends HostPart, Pick<VmTab, "path" | "title"> {}

/** The sections and their tabs, of the core and the features together, and the features' other parts. */
export interface SiteMap {
  readonly sections: readonly Section[];
  readonly tabs: readonly Tab[];
  readonly vmTabs: readonly VmTab[];
  readonly vmTiles: readonly FunctionComponent<VmTabProps>[];
  readonly pointSources: readonly PointSource[];
  readonly serverKinds: readonly ServerKind[];
  readonly createOffers: readonly CreateOffer[];
  readonly hostCards: readonly HostPart[];
  readonly hostTabs: readonly HostTab[];
  readonly remedies: RemedyControls;
}

export interface WithSiteMap {
  readonly siteMap: SiteMap;
}
