// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { Empty, Heading } from "../parts/basics.tsx";
import { Icon } from "../parts/icon.tsx";
import { maySee, type Section, useUnfolded } from "../parts/sections.ts";
import { Audit } from "./audit.tsx";
import { twoLines } from "./common.tsx";
import { ADD_IMAGE, Images, UPLOAD_IMAGE } from "./images.tsx";
import { ISCSI } from "./luns.tsx";
import { OFFER_FILES, OfferedFiles } from "./offers.tsx";
import { ADD_POOL, ALLOW_LUNS, Pools } from "./pools.tsx";
import { ADD_PRESET, Presets } from "./presets.tsx";
import { ADD_SECRET, Secrets } from "./secrets.tsx";
import { SET_SSO, Sso } from "./sso.tsx";
import { ADD_TOKEN, Tokens } from "./tokens.tsx";
import { Trash } from "./trash.tsx";
import type { FeatureTabs, SiteMap, Tab, WithSiteMap } from "../parts/feature.ts";
import { inserted } from "../../std/inserted.ts";
import { useState } from "preact/hooks";
import { ask } from "../live/api.ts";
import { lacksLeases, useLeaseCheck } from "../live/leases.ts";
import { pairing } from "../parts/paired_servers.ts";
import { cluster } from "../live/store.ts";

const TABS: readonly Tab[] = [
  {
    path: "storage/pools",
    title: "Pools",
    Screen: Pools,
    command: "storage list",
    keywords: "datastores free space NFS LVM LUNs iSCSI Ceph RBD",
    forms: [[ADD_POOL, "storage add"], [ALLOW_LUNS, "storage allow"], [ISCSI, "storage iscsi"]],
  },
  {
    path: "storage/images",
    title: "Images",
    Screen: Images,
    command: "image list",
    keywords: "ISOs templates",
    forms: [[UPLOAD_IMAGE, "image add"], [ADD_IMAGE, "image add"]],
  },
  {
    path: "storage/trash",
    title: "Trash",
    Screen: Trash,
    command: "trash list",
    keywords: "restore deleted undelete empty",
  },
  {
    path: "storage/offers",
    title: "Offers",
    Screen: OfferedFiles,
    command: "storage offer",
    keywords: "share scoped read-only",
    forms: [[OFFER_FILES, "storage offer"]],
    isUsed: async (signal) => !!(await ask("GET /defaults", { signal })).offers?.length,
  },
  {
    path: "access/tokens",
    title: "Tokens",
    Screen: Tokens,
    command: "token list",
    keywords: "users roles quotas permissions revoke",
    forms: [[ADD_TOKEN, "token create"]],
  },
  {
    path: "access/sso",
    title: "Single sign-on",
    Screen: Sso,
    command: "oidc show",
    keywords: "SSO OIDC OpenID users groups login",
    forms: [[SET_SSO, "oidc set"]],
  },
  { path: "access/audit", title: "Audit log", Screen: Audit, command: "audit", keywords: "history" },
  {
    path: "settings/presets",
    title: "Presets",
    Screen: Presets,
    command: "preset list",
    keywords: "flavors sizes",
    forms: [[ADD_PRESET, "preset set"]],
  },
  {
    path: "settings/secrets",
    title: "Secrets",
    Screen: Secrets,
    command: "secret list",
    keywords: "passwords CHAP cloud-init",
    needs: "admin",
    forms: [[ADD_SECRET, "secret set"]],
  },
];

export function siteMapOf(sections: readonly Section[], features: readonly FeatureTabs[]): SiteMap {
  pairing.set(features.find(({ pairedServers }) => pairedServers)?.pairedServers);
  return {
    sections,
    tabs: inserted(TABS, features.flatMap(({ tabs = [] }) => tabs), ({ path }) => path),
    vmTabs: features.flatMap(({ vmTabs = [] }) => vmTabs),
    vmTiles: features.flatMap(({ vmTiles = [] }) => vmTiles),
    pointSources: features.flatMap(({ pointSources = [] }) => pointSources),
    serverKinds: features.flatMap(({ serverKinds = [] }) => serverKinds),
    createOffers: features.flatMap(({ createOffers = [] }) => createOffers),
    hostCards: features.flatMap(({ hostCards = [] }) => hostCards),
    hostTabs: features.flatMap(({ hostTabs = [] }) => hostTabs),
    remedies: Object.assign({}, ...features.map(({ remedies }) => remedies)),
  };
}

/** The tabs of a section that the user may see. */
export function tabsOf(section: Section, { tabs }: SiteMap): readonly Tab[] {
  return tabs.filter((tab) => tab.path.startsWith(`${section.path}/`) && maySee(section) && maySee(tab));
}

export function SectionScreen(
  { section, tab, siteMap }: WithSiteMap & { readonly section: Section; readonly tab: string },
): JSX.Element {
  const tabs = tabsOf(section, siteMap),
    shown = tabs.find(({ path }) => !tab || path === `${section.path}/${tab}`);
  const [showsAll, setShowsAll] = useState(false);
  const unfolded = useUnfolded(tabs, shown?.path);
  const listed = showsAll ? tabs : unfolded;
  return (
    <>
      <Heading title={section.title} />
      {tabs.length > 1 && (
        <nav class={listed.length > 4 ? "tabs many" : "tabs"} aria-label={section.title}>
          {listed.map(({ path, title }) => (
            <a key={path} href={`/ui/${path}`} aria-current={path === shown?.path ? "page" : undefined}>
              {title}
            </a>
          ))}
          {listed.length < tabs.length && (
            <button
              type="button"
              aria-label="More tabs"
              onClick={() => setShowsAll(true)}
            >
              More…
            </button>
          )}
        </nav>
      )}
      {shown
        ? <shown.Screen />
        : <Empty icon="search" title="This page does not exist, or you have no access to it" />}
    </>
  );
}

/** All sections, also those that are folded or do not fit into a phone's navigation bar. */
export function MoreScreen({ siteMap }: WithSiteMap): JSX.Element {
  useLeaseCheck(cluster.isAlone);
  // With leases, a single host restarts the guests that crash.
  const isOfUse = ({ isForClusters }: Section): boolean =>
    !(isForClusters && cluster.isAlone && lacksLeases());
  return (
    <>
      <Heading title="More" />
      <div class="card sections">
        {cluster.isTeam && (
          <a href="/ui/hosts">
            <Icon name="host" />
            <span>{twoLines("Hosts", "Where the VMs run")}</span>
          </a>
        )}
        {siteMap.sections.filter(maySee).filter(isOfUse).map((section) => (
          <a key={section.path} href={`/ui/${section.path}`}>
            <Icon name={section.icon} />
            <span>
              {twoLines(
                section.title,
                tabsOf(section, siteMap).map(({ title }) => title).join(" · "),
              )}
            </span>
          </a>
        ))}
      </div>
    </>
  );
}
