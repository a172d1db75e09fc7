// SPDX-License-Identifier: GPL-2.0-or-later
import type { Locator, Page } from "playwright-core";
import { type AnswerOf, type Arguments, requestFor, type Route } from "../../../lib/client/routes.ts";
import type { Role } from "../../../lib/model/access/principal.ts";
import type { Vm } from "../../../lib/model/vm.ts";
import { until } from "../../../scripts/lab/until.ts";
import { LabCluster } from "./lab_cluster.ts";
import { installGuestImage, type LabDaemonOptions } from "./lab_daemon.ts";
import { TestLab } from "./test_lab.ts";
import { Browser, signIn } from "./browser.ts";

const PATIENCE_MS = 120_000;

/** Secured hosts with the lab's guest as an image, and a browser. */
export async function pageLab(
  hosts = 3,
  sanlock = false,
  options: LabDaemonOptions = {},
  timeScale?: number,
) {
  await using held = new AsyncDisposableStack();
  const lab = held.use(await TestLab.up({ hosts, sanlock, ...timeScale && { timeScale } }));
  const cluster = held.use(await LabCluster.start(lab, options));
  await installGuestImage(lab.host(1), "/vms/ds/guest.qcow2");
  await cluster.daemon(1).json("POST", "/images", { name: "tiny-linux", from: "/vms/ds/guest.qcow2" });
  const browser = held.use(await Browser.start());
  const tokenOf = async (name: string, role: Role) => {
    const body = { name, role, expires: Date.now() + 86_400_000 };
    return (await cluster.daemon(1).json<{ token: string }>("POST", "/tokens", body)).token;
  };
  /** Opens the page of a host in a browser profile of its own. */
  const visit = async (n: number) => {
    const page = await (await browser.person(`https://${lab.host(n).address}:8080`)).newPage();
    await page.goto("/");
    return page;
  };
  const uuidOf = (name: string) =>
    until(
      `VM ${name}`,
      async () => (await cluster.vms(1)).find(({ fields }) => fields.name === name)?.uuid,
      PATIENCE_MS,
    );
  const moved = held.move();
  return {
    cluster,
    browser,
    tokenOf,
    visit,
    uuidOf,
    api<R extends Route>(route: R, ...input: Arguments<R>): Promise<AnswerOf<R>> {
      const { method, path, body } = requestFor(route, ...input);
      return cluster.daemon(1).json(method, path, body);
    },
    /** The page of a host, for a new user who has signed in. */
    async signedIn(n: number, name: string, role: Role) {
      const page = await visit(n);
      await signIn(page, await tokenOf(name, role));
      return page;
    },
    /** A VM as the API has it. */
    vm: async (name: string) => await cluster.daemon(1).json<Vm>("GET", `/vms/${await uuidOf(name)}`),
    [Symbol.asyncDispose]: () => moved.disposeAsync(),
  };
}

/** A button by the beginning of its text. */
export function button(within: Page | Locator, name: string): Locator {
  return within.getByRole("button", { name: new RegExp(`^${name}`) });
}

/** Opens a tab of the VM whose page is shown. */
export async function openTab(page: Page, title: string): Promise<void> {
  await page.getByRole("navigation", { name: "This VM" }).getByRole("link", { name: title }).click();
}

/** The links to the other tabs or sections of a screen, also to those that it has folded. */
export async function linkedPaths(page: Page): Promise<readonly string[]> {
  // The button goes away by itself if all tabs turn out to be in use.
  await page.evaluate(`document.querySelector(".tabs button")?.click()`);
  await button(page, "More tabs").waitFor({ state: "detached" });
  const links = await page.locator(":is(.sections, .tabs, .views) a:not([aria-current])").all();
  return await Promise.all(links.map(async (link) => `${await link.getAttribute("href")}`));
}

/** Opens the form for all devices of the VM whose page is shown. */
export async function editDevices(page: Page): Promise<void> {
  await openTab(page, "Hardware");
  await button(page, "Other actions for Devices").click();
  await button(page, "Edit several devices").click();
}

/** The line of a problem in a list of problems. */
export function problemLine(page: Page, code: string): Locator {
  return page.locator(`.problems li[data-code="${code}"]`);
}

/** The row of a VM in the list. */
export function rowOf(page: Page, name: string): Locator {
  return page.getByRole("row").filter({ has: page.getByRole("link", { name, exact: true }) });
}

/** Waits until a text can be seen. */
export async function sees(within: Page | Locator, text: string | RegExp): Promise<void> {
  await within.getByText(text).filter({ visible: true }).first().waitFor().catch(async (error) => {
    const page = "page" in within ? within.page() : within;
    const shown = await page.locator("body").innerText({ timeout: 5_000 }).catch(() => "");
    error.message += `\nThe page shows:\n${shown.slice(0, 2_000)}`;
    throw error;
  });
}

/** Presses keys, one after the other. */
export async function press(page: Page, ...keys: readonly string[]): Promise<void> {
  for (const key of keys) await page.keyboard.press(key);
}

/** Presses Tab until something has the focus, as a user without a mouse does. */
export async function tabTo(page: Page, target: Locator): Promise<void> {
  await target.waitFor();
  for (let presses = 0; presses < 40; presses++) {
    if (await target.and(page.locator(":focus")).count() > 0) return;
    await page.keyboard.press("Tab");
  }
  throw new Error(`Tab does not reach ${target}`);
}
