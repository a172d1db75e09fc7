// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { cluster, compareNames } from "../live/store.ts";
import { showChooser } from "../parts/choices.tsx";
import type { ServerKind, SiteMap } from "../parts/feature.ts";
import { type Offer, Offers } from "../parts/offers.tsx";
import { ADD_HOST } from "./hosts.tsx";

const CLUSTER_HOST: ServerKind = {
  title: "A host of a cluster",
  gives: "VMs move between the hosts while they run. With high availability, they restart when a host fails.",
  needs:
    "It needs storage that all hosts share at /vms, such as NFS. A single host first becomes a cluster by virtxd init, as root.",
  offers: [ADD_HOST],
};

/** Explains what each kind of further server is good for, and leads to its form. */
export function addServer({ serverKinds }: SiteMap): Offer {
  const others = serverKinds.toSorted((a, b) => compareNames(a.title, b.title));
  // A single host rarely has shared storage.
  const kinds = (): readonly ServerKind[] =>
    cluster.isAlone ? [...others, CLUSTER_HOST] : [CLUSTER_HOST, ...others];
  return {
    label: "Add a server",
    may: "admin",
    needsSecured: true,
    run: () => showChooser("Add a server", () => kinds().map((kind) => <Kind key={kind.title} {...kind} />)),
  };
}

function Kind({ title, gives, needs, offers }: ServerKind): JSX.Element {
  return (
    <section class="server-kind" aria-label={title}>
      <h3>{title}</h3>
      <p>{gives}</p>
      <p class="hint">{needs}</p>
      <Offers offers={offers} />
    </section>
  );
}
