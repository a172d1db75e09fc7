// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { parameter, setParameter } from "../live/location.ts";
import { cluster } from "../live/store.ts";
import { lazy, loadStyles } from "../parts/lazy.tsx";

const ClusterCharts = lazy(async () =>
  (await Promise.all([import("./charts.tsx"), loadStyles("uPlot.css")]))[0].ClusterCharts
);

/** The cluster's charts. They wait for a click, because their code is half as large as the first screen. */
export function ClusterHistory(): JSX.Element | null {
  if (cluster.link.user?.scope) return null;
  if (parameter("range")) return <ClusterCharts />;
  return (
    <div class="row">
      <button type="button" onClick={() => setParameter("range", "day")}>Show history</button>
    </div>
  );
}
