// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { place } from "../live/location.ts";
import { Icon } from "./icon.tsx";
import { manualUrl } from "./manual_pages.ts";

/** Opens the manual's page for this screen in another tab, so that no input is lost. */
export function ManualLink(): JSX.Element {
  return (
    <a
      class="button quiet help"
      href={manualUrl(place.value.pathname)}
      target="_blank"
      title="Manual for this page"
    >
      <Icon name="help" />
      <span>Manual</span>
    </a>
  );
}
