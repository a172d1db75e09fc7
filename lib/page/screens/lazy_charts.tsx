// SPDX-License-Identifier: GPL-2.0-or-later
import { lazy, loadStyles } from "../parts/lazy.tsx";

/** The history of a VM or a host. */
export const Charts = lazy(async () =>
  (await Promise.all([import("./charts.tsx"), loadStyles("uPlot.css")]))[0].Charts
);
