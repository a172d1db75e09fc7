// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { withSerialLog } from "../../../lib/domain_xml/devices/character_devices.ts";
import { cloneXml } from "../../../lib/domain_xml/copies/clone.ts";
import {
  hasListeningScreen,
  screenIndex,
  withClosedScreens,
  withOwnScreenClosed,
} from "../../../lib/domain_xml/devices/screens.ts";
import { reachesOut } from "../../../lib/domain_xml/checks/trust.ts";
import { serialLogPath } from "../../../lib/model/paths.ts";
import { numberedUuid } from "../../support/vm_info.ts";

const [UUID, OTHER] = [numberedUuid(1), numberedUuid(2)];

function domain(devices: string, name = UUID): string {
  return `<domain><name>${name}</name><uuid>${UUID}</uuid><devices>${devices}</devices></domain>`;
}

Deno.test("a start closes only the screens that nobody has set up, and modernize all", () => {
  const made = [
    "<graphics type='vnc'><listen type='socket'/></graphics>",
    "<graphics type='vnc' port='-1' autoport='yes'><listen type='address'/></graphics>",
  ];
  const chosen = [
    "<graphics type='vnc' port='5907' autoport='no'><listen type='address'/></graphics>",
    "<graphics type='vnc' port='-1' autoport='yes' passwd='x'><listen type='address'/></graphics>",
    "<graphics type='vnc' port='-1' autoport='yes'><listen type='network' network='default'/></graphics>",
    "<graphics type='vnc' socket='/run/a'><listen type='socket' socket='/run/a'/></graphics>",
  ];
  for (const screen of made) assert.ok(!hasListeningScreen(withOwnScreenClosed(domain(screen))), screen);
  for (
    const xml of [
      ...chosen.map((screen) => domain(screen)),
      ...made.map((screen) => domain(screen, "foreign")),
    ]
  ) {
    assert.equal(withOwnScreenClosed(xml), xml);
    assert.ok(hasListeningScreen(xml) && !hasListeningScreen(withClosedScreens(xml)), xml);
    assert.doesNotMatch(withClosedScreens(xml), /port=|socket|network/);
  }
});

Deno.test("the VNC screen is found among others", () => {
  assert.equal(screenIndex(domain("<graphics type='spice'/><video/><graphics type='vnc'/>")), 1);
  assert.equal(screenIndex(domain("<graphics type='spice'/>")), undefined);
});

Deno.test("a definition that was made of a running guest may keep its own log, which no clone gets", () => {
  const logging = (uuid: string) => withSerialLog(domain("<serial type='pty'/>"), serialLogPath(uuid));
  const reach = { emulators: [], allowsDevice: () => false };
  assert.deepEqual(reachesOut(logging(UUID), reach), []);
  assert.equal(reachesOut(logging(OTHER), reach).length, 1);
  assert.doesNotMatch(cloneXml(logging(UUID), OTHER), /<log/);
  assert.equal(withSerialLog(logging(UUID), "/another"), logging(UUID));
});
