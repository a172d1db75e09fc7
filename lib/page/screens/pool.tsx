// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { encryptionText } from "../../cli/views/pool_words.ts";
import { useState } from "preact/hooks";
import { forecastText } from "../../cli/views/forecast.ts";
import { hostsToAsk, isPerHost } from "../../client/pool_files.ts";
import { type PoolItem, poolList } from "../../client/storage.ts";
import type { FailedPoolCheck } from "../../model/api.gen.ts";
import { useJson } from "../live/answers.ts";
import { useListed } from "../live/listed.ts";
import { cluster } from "../live/store.ts";
import { poolOffers } from "../objects/pools.tsx";
import { Card, Empty, Heading, Note } from "../parts/basics.tsx";
import { Facts } from "../parts/facts.tsx";
import { Field } from "../parts/forms.tsx";
import { lazy, loadStyles } from "../parts/lazy.tsx";
import { Offers } from "../parts/list.tsx";
import { capitalised } from "../parts/states.tsx";
import { mayListFiles } from "../parts/file_field.tsx";
import { PoolFiles } from "./pool_files.tsx";
import { POOL_KIND_WORDS, PoolHealth, PoolSpace } from "../objects/pool_parts.tsx";
import { parameter } from "../live/location.ts";

const PoolCharts = lazy(async () =>
  (await Promise.all([import("./charts.tsx"), loadStyles("uPlot.css")]))[0].PoolCharts
);

/** One pool: its state, its contents and its history. */
export function PoolScreen({ uuid }: { readonly uuid: string }): JSX.Element {
  const { value, error } = useListed("GET /storage", {});
  const pool = value && poolList(value).items.find((one) => one.uuid === uuid && one.kind !== "lun");
  return (
    <>
      <Heading title={pool?.name ?? "Pool"} above={<a href="/ui/storage">Storage</a>}>
        {pool && <Offers offers={poolOffers(pool)} />}
      </Heading>
      {error && <Note tone="bad">{error}</Note>}
      {pool ? <Details pool={pool} /> : value && <Empty icon="search" title="No host has this pool" />}
    </>
  );
}

function FailedCheck({ failed }: { readonly failed: FailedPoolCheck }): JSX.Element {
  return (
    <Note tone="bad">
      This pool has failed its check.
      {failed.refuses_disks && " It takes no new disks until a check passes. Its VMs keep running."}
      {failed.hosts.map(({ name, problems }) => ` On ${name}: ${problems.join("; ")}.`)}
    </Note>
  );
}

function Details({ pool }: { readonly pool: PoolItem }): JSX.Element {
  const { uuid, kind, source } = pool;
  const hosts = hostsToAsk(pool);
  const [chosen, choose] = useState<string | undefined>(() => parameter("host"));
  const host = hosts.includes(chosen) ? chosen : hosts[0];
  // The merged list has the free space of only one host.
  const own = useListed("GET /storage", isPerHost(pool) && host ? { query: { host } } : undefined).value;
  const measured = (own && poolList(own).items.find((one) => one.uuid === uuid)) ?? pool;
  const history = useJson("GET /storage/{uuid}/history", { uuid, query: { range: "hour", host } }).value;
  return (
    <>
      {pool.failed_check && <FailedCheck failed={pool.failed_check} />}
      <Card title="Details">
        <Facts
          facts={{
            "Health": <PoolHealth pool={pool} />,
            "Type": [POOL_KIND_WORDS[kind], measured.source || source].filter(Boolean).join(", "),
            "Use": pool.backups_only && "Only backups",
            "Encryption": kind !== "lun" && encryptionText(pool),
            "Space": <PoolSpace pool={measured} />,
            "Forecast": history && capitalised(forecastText(history.forecast, cluster.now)),
          }}
        />
      </Card>
      {hosts.length > 1 && (
        <div class="row">
          <Field
            label="Each host has its own files here. Show those of"
            options={hosts.map((one = "") => [one, cluster.hostName(one)] as const)}
            value={host ?? ""}
            set={choose}
          />
        </div>
      )}
      {mayListFiles() && <PoolFiles key={host} pool={pool} host={host} />}
      <PoolCharts uuid={uuid} host={host} />
    </>
  );
}
