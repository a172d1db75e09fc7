// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import type { AnswerOf } from "../../client/routes.ts";
import { amount, counted } from "../../cli/output/human.ts";
import { hostVersionText } from "../../client/words.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { MaintenanceButton } from "../actions/maintenance.tsx";
import { REBALANCE } from "../actions/rebalance.ts";
import { ROLLING_REBOOT, RollingRebootCard } from "../actions/rolling_reboot.tsx";
import { changesMade, useListed } from "../live/listed.ts";
import { searchPath } from "../live/location.ts";
import { useHostStatuses } from "../live/host_statuses.ts";
import type { HostRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { addServer } from "../objects/add_server.tsx";
import { cordonOffer, hostOffers, uncordonOffer } from "../objects/hosts.tsx";
import { Mappings } from "../objects/mappings.tsx";
import type { WithSiteMap } from "../parts/feature.ts";
import { Ago, Card, Empty, Heading, Note } from "../parts/basics.tsx";
import { Facts } from "../parts/facts.tsx";
import { Offers } from "../parts/list.tsx";
import { maySee } from "../parts/sections.ts";
import { capitalised, HostBadge, VmLink } from "../parts/states.tsx";
import { VmState } from "../parts/vm_state.tsx";
import { UserName } from "../parts/user_name.tsx";
import { MaintenanceNote } from "./maintenance_note.tsx";
import { CapacityCard } from "./capacity.tsx";
import { Charts } from "./lazy_charts.tsx";
import { networkTitle, useNetworks } from "../parts/network_choices.ts";
import { cpusOf, HostTable, MemoryMeter, useLoads } from "./host_table.tsx";
import { advised } from "../parts/advice.tsx";

const VMS_MAX = 8;

/** All hosts. */
export function HostsScreen({ siteMap }: WithSiteMap) {
  const seesAll = maySee({ needs: "all VMs" });
  return (
    <>
      <Heading title="Hosts" beside={<span class="muted">{counted(cluster.hosts.size, "host")}</span>}>
        <Offers offers={[...cluster.isAlone ? [] : [REBALANCE, ROLLING_REBOOT], addServer(siteMap)]} />
      </Heading>
      {seesAll && <RollingRebootCard />}
      <div class="card">
        <HostTable
          hosts={cluster.hostsByName}
          loadOf={useLoads(cluster.hostsByName)}
          statuses={useHostStatuses()}
          isFull
        />
      </div>
      {seesAll && <CapacityCard />}
    </>
  );
}

/** One host: its state and actions, and a tab. */
export function HostScreen(
  { uuid, tab, siteMap }: WithSiteMap & { readonly uuid: string; readonly tab: string },
) {
  const host = cluster.hosts.get(uuid);
  const all = useListed("GET /placement/hosts", {}).value;
  const settings = all?.items.find((item) => item.host === uuid);
  const status = useHostStatuses().byHost.get(uuid);
  const tabs = siteMap.hostTabs.filter(maySee);
  const current = tabs.find(({ path }) => path === tab);
  const above = <a href="/ui/hosts">Hosts</a>;
  if (host === undefined) {
    return (
      <>
        <Heading title="No such host" above={above} />
        <Empty icon="host" title="This host does not exist, or you have no access to it" />
      </>
    );
  }
  return (
    <>
      <Heading
        title={host.name}
        above={above}
        beside={<HostBadge host={host} status={status} />}
      >
        <Offers
          offers={[
            ...hostOffers(host),
            ...settings?.cordon ? [uncordonOffer(host)] : all && !cluster.isAlone ? [cordonOffer(host)] : [],
          ]}
        />
        {all && (
          <MaintenanceButton
            host={host}
            isOn={!!settings?.maintenance}
            changed={() => changesMade.set(changesMade.value + 1)}
          />
        )}
      </Heading>
      {tabs.length > 0 && (
        <nav class="tabs" aria-label="This host">
          <a href={`/ui/hosts/${uuid}`} aria-current={current ? undefined : "page"}>Overview</a>
          {tabs.map(({ path, title }) => (
            <a key={path} href={`/ui/hosts/${uuid}/${path}`} aria-current={path === tab ? "page" : undefined}>
              {title}
            </a>
          ))}
        </nav>
      )}
      {host.conditions.map(({ part, reason, since }) => (
        <Note key={part} tone="bad">
          {advised(capitalised(reason))}. This began <Ago time={since} />.
        </Note>
      ))}
      {settings?.maintenance && <MaintenanceNote host={host} status={status} />}
      {settings?.cordon && (
        <Note tone="warn">
          It was closed to new VMs by <UserName id={settings.cordon.by} />{" "}
          <Ago time={settings.cordon.since} />.
          {settings.cordon.reason && <span class="hint">{settings.cordon.reason}</span>}
        </Note>
      )}
      {current
        ? <current.Screen host={host} />
        : <Overview host={host} settings={settings} siteMap={siteMap} />}
    </>
  );
}

interface OverviewProps extends WithSiteMap {
  readonly host: HostRow;
  readonly settings: AnswerOf<"GET /placement/hosts">["items"][number] | undefined;
}

function Overview({ host, settings, siteMap }: OverviewProps): JSX.Element {
  const { uuid } = host;
  const answers = cluster.answers(uuid);
  const networks = useNetworks(answers ? uuid : undefined);
  // The list is short, and the guests matter most before a reboot.
  const vms = cluster.vmsByName.filter((vm) => vm.host === uuid)
    .sort((a, b) => Number(OFF.includes(a.runstate)) - Number(OFF.includes(b.runstate)));
  const { cpudef, cpuarch, hptotal } = host;
  return (
    <>
      <div class="columns">
        <Card title="Details">
          <Facts
            facts={{
              "CPUs": `${cpusOf(host)} × ${cpudef.model} (${cpuarch.arch})`,
              "Memory reserved": answers && <MemoryMeter host={host} />,
              "Memory kept free": settings?.memoryreserve !== undefined && amount(settings.memoryreserve),
              "Memory overcommit": settings?.memoryovercommit?.toString(),
              "Hugepages": answers && hptotal > 0 &&
                `${amount(Math.max(0, host.hpavailable))} of ${amount(hptotal)} left`,
              "Networks": networks?.map(networkTitle).join(", "),
              "Tags": settings?.tags?.join(", "),
              "Failure domain": settings?.failuredomain,
              "Migration address": settings?.migrationaddress,
              "OS": `${host.osid} ${host.osv}`,
              "virtxd": hostVersionText(host),
              "Last seen": !answers && host.seen > 0 && <Ago time={host.seen} />,
              "UUID": <code>{uuid}</code>,
            }}
          />
        </Card>
        <Card
          title="Virtual machines"
          more={vms.length > 0 && <a href={searchPath(`host=${host.name}`)}>List all {vms.length}</a>}
        >
          <ul class="lines">
            {vms.slice(0, VMS_MAX).map((vm) => (
              <li key={vm.uuid}>
                <p>
                  <VmLink uuid={vm.uuid} />
                </p>
                <VmState vm={vm} />
              </li>
            ))}
            {vms.length === 0 && <li class="muted">This host has none.</li>}
          </ul>
        </Card>
      </div>
      {siteMap.hostCards.filter(maySee).map(({ Screen }, at) => <Screen key={at} host={host} />)}
      <Charts uuid={uuid} cpus={cpusOf(host)} isLive={answers} isHost />
      {answers && cluster.may("admin") && <Mappings host={host} />}
    </>
  );
}
