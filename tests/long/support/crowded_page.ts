// SPDX-License-Identifier: GPL-2.0-or-later
import { Listeners } from "../../../lib/api/listeners/listen.ts";
import { Runstate } from "../../../lib/model/enums.ts";
import { apiFixture } from "../../support/api_fixture.ts";
import { hostEntry, numberedUuid, vmInfo } from "../../support/vm_info.ts";
import { Browser } from "../../lab/support/browser.ts";
import { stackField } from "../../../lib/model/stack.ts";

const [HOSTS, VMS, UPDATES_PER_S] = [100, 10_000, 100];

/**
 * The list of VMs in a browser, from the API of an insecure cluster whose inventory has 10,000 VMs. No
 * machine here can run so many, so the entries are made up. The build must have made the page's files.
 */
export async function crowdedPage() {
  await using held = new AsyncDisposableStack();
  const { app, inventory } = apiFixture({ isInsecure: true });
  for (let n = 0; n < HOSTS; n++) {
    inventory.putHost(
      hostEntry({ uuid: numberedUuid(1000 + n), def: { ...hostEntry().def, name: `virt${n}` } }),
    );
  }
  let ts = 0;
  /** Adds or changes the VM with this number. */
  const put = (n: number, runstate: Runstate, name = `vm${n}`) =>
    inventory.putVm(
      vmInfo({
        uuid: numberedUuid(1e6 + n),
        name,
        host: numberedUuid(1000 + n % HOSTS),
        runstate,
        custom: [{ name: "team", value: `t${n % 20}` }, stackField(`app${n % 1000}`, name)],
        ts: ++ts,
      }),
    );
  for (let n = 0; n < VMS; n++) put(n, Runstate.running);
  const listeners = held.use(await Listeners.open(app, [{ hostname: "127.0.0.1", port: 0 }]));
  const browser = held.use(await Browser.start());
  const page = await (await browser.person(new URL(listeners.addresses[0] ?? "").origin)).newPage();
  await page.goto("/ui/vms");
  await page.getByText(`${VMS} VMs`).waitFor();
  const moved = held.move();
  return {
    browser,
    page,
    put,
    /** Changes the states of 100 VMs a second, until it is disposed. */
    churn(): Disposable {
      const began = performance.now();
      let done = 0;
      const timer = setInterval(() => {
        for (; done < (performance.now() - began) * UPDATES_PER_S / 1000; done++) {
          put(done * 7_919 % VMS, Math.floor(done / VMS) % 2 ? Runstate.running : Runstate.paused);
        }
      }, 10);
      return { [Symbol.dispose]: () => clearInterval(timer) };
    },
    [Symbol.asyncDispose]: () => moved.disposeAsync(),
  };
}
