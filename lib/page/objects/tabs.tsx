// SPDX-License-Identifier: GPL-2.0-or-later
import type { FunctionComponent, JSX } from "preact";
import { Empty, Heading } from "../parts/basics.tsx";
import { Icon } from "../parts/icon.tsx";
import type { Offer } from "../parts/list.tsx";
import { FURTHER_SECTIONS, maySee, type Need, type Section } from "../parts/sections.ts";
import { Audit } from "./audit.tsx";
import { ADD_JOB, BackupJobs } from "../../features/backups/web/backup_jobs.tsx";
import { ADD_TARGET, BackupTargets } from "../../features/backups/web/backup_targets.tsx";
import { twoLines } from "./common.tsx";
import { ADD_FIREWALL, Firewalls } from "../../features/networks/web/firewalls.tsx";
import { FREEZE, HighAvailability } from "../../features/ha/web/ha.tsx";
import { ADD_IMAGE, Images, UPLOAD_IMAGE } from "./images.tsx";
import { ISCSI } from "./luns.tsx";
import { ADD_NETWORK, Networks } from "../../features/networks/web/networks.tsx";
import { ADD_NOTIFICATION, Notifications } from "../../features/notifications/web/notifications.tsx";
import { OFFER_FILES, OfferedFiles } from "./offers.tsx";
import { ADD_POOL, ALLOW_LUNS, Pools } from "./pools.tsx";
import { ADD_PRESET, Presets } from "./presets.tsx";
import { ADD_SECRET, Secrets } from "./secrets.tsx";
import { SET_SSO, Sso } from "./sso.tsx";
import { ADD_TOKEN, Tokens } from "./tokens.tsx";
import { Trash } from "./trash.tsx";

/** Passed in, because screens/ imports this directory. */
interface Lent {
  readonly Backups: FunctionComponent;
}

/** A cluster-wide screen. Its section's tabs, "More" and the palette all come from these. */
interface Tab {
  /** SECTION/TAB */
  readonly path: string;
  readonly title: string;
  readonly Screen: FunctionComponent<Lent>;
  /** The command that shows the same. */
  readonly command: string;
  /** Other words by which the palette finds it. */
  readonly keywords: string;
  readonly needs?: Need;
  /** Forms that the palette opens, by their commands. */
  readonly forms?: readonly (readonly [Offer, string])[];
}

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
  },
  {
    path: "ha/status",
    title: "Status and fencing",
    Screen: HighAvailability,
    command: "ha status",
    keywords: "HA failover freeze thaw fence BMC IPMI Redfish",
    forms: [[FREEZE, "ha freeze"]],
  },
  {
    path: "backups/list",
    title: "Backups",
    Screen: ({ Backups }) => <Backups />,
    command: "backup list",
    keywords: "restore verify deleted",
  },
  {
    path: "backups/jobs",
    title: "Jobs",
    Screen: BackupJobs,
    command: "backup job list",
    keywords: "schedules retention run",
    needs: "all hosts",
    forms: [[ADD_JOB, "backup job set"]],
  },
  {
    path: "backups/targets",
    title: "Off-site targets",
    Screen: BackupTargets,
    command: "backup target list",
    keywords: "offsite restic S3 SFTP fetch",
    needs: "admin",
    forms: [[ADD_TARGET, "backup target add"]],
  },
  {
    path: "networks/list",
    title: "Networks",
    Screen: Networks,
    command: "network list",
    keywords: "VLANs bridges overlays subnets addresses",
    forms: [[ADD_NETWORK, "network create"]],
  },
  {
    path: "networks/firewall",
    title: "Firewall",
    Screen: Firewalls,
    command: "firewall list",
    keywords: "security groups rules ports",
    forms: [[ADD_FIREWALL, "firewall create"]],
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
    path: "settings/notifications",
    title: "Notifications",
    Screen: Notifications,
    command: "notify list",
    keywords: "notify alerts email SMTP webhooks",
    needs: "admin",
    forms: [[ADD_NOTIFICATION, "notify add"]],
  },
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

/** The tabs of a section that the user may see. */
export function tabsOf(section: Section): readonly Tab[] {
  return TABS.filter((tab) => tab.path.startsWith(`${section.path}/`) && maySee(section) && maySee(tab));
}

export function SectionScreen(
  { section, tab, Backups }: Lent & { readonly section: Section; readonly tab: string },
): JSX.Element {
  const tabs = tabsOf(section), shown = tabs.find(({ path }) => !tab || path === `${section.path}/${tab}`);
  return (
    <>
      <Heading title={section.title} />
      {tabs.length > 1 && (
        <nav class="tabs" aria-label={section.title}>
          {tabs.map(({ path, title }) => (
            <a key={path} href={`/ui/${path}`} aria-current={path === shown?.path ? "page" : undefined}>
              {title}
            </a>
          ))}
        </nav>
      )}
      {shown
        ? <shown.Screen Backups={Backups} />
        : <Empty icon="search" title="This page does not exist, or you have no access to it" />}
    </>
  );
}

/** What does not fit into a phone's navigation bar. */
export function MoreScreen(): JSX.Element {
  return (
    <>
      <Heading title="More" />
      <div class="card sections">
        {FURTHER_SECTIONS.filter(maySee).map((section) => (
          <a key={section.path} href={`/ui/${section.path}`}>
            <Icon name={section.icon} />
            <span>{twoLines(section.title, tabsOf(section).map(({ title }) => title).join(" · "))}</span>
          </a>
        ))}
      </div>
    </>
  );
}
