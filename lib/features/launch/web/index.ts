// SPDX-License-Identifier: GPL-2.0-or-later
import type { WebFeature } from "../../../page/parts/feature.ts";

export const LAUNCH_WEB: WebFeature = {
  newVmOffers: [{
    label: "Launch",
    may: "operator",
    run: async () => await (await import("./launch_form.tsx")).showLaunchForm(),
  }],
};
