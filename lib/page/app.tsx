// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, FunctionComponent } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { messageOf, request } from "./live/api.ts";
import { go, isLoginTab, place } from "./live/location.ts";
import { useObserved } from "./live/observable.ts";
import { cluster, clusterChange, reconnect } from "./live/store.ts";
import { Empty, Heading, Note, type Parent } from "./parts/basics.tsx";
import { Icon } from "./parts/icon.tsx";
import { useKeys } from "./parts/keys.ts";
import { lazy, loadStyles } from "./parts/lazy.tsx";
import { closeDialog, Overlays, showDialog, tell } from "./parts/overlays.tsx";
import { ClusterScreen } from "./screens/cluster.tsx";
import { ManualLink } from "./parts/manual_link.tsx";
import { UserName } from "./parts/user_name.tsx";
import { furtherSections, maySee, useUnfolded } from "./parts/sections.ts";
import type { SiteMap, WebFeature, WithFeatures, WithSiteMap } from "./parts/feature.ts";
import { AdviceLoader } from "./parts/advice.tsx";
import { counted } from "../cli/output/human.ts";
import { countProblems, useProblemPolling } from "./live/problems.ts";
import { dateText } from "./parts/dates.ts";

/** The first screen is small. The others come after it, and together, since they share most of their code. */
const others = async () =>
  (await Promise.all([import("./others.ts"), loadStyles("others.css"), loadStyles("objects.css")]))[0];
const TeamScreen = lazy(async () => (await others()).TeamScreen);
const Login = lazy(async () => (await others()).Login);
const Vms = lazy(async () => (await others()).VmsScreen);
const Vm = lazyWithSiteMap(async () => (await others()).VmScreen);
const NewVm = lazyWithSiteMap<object>(async () => (await others()).NewVmScreen);
const Hosts = lazyWithSiteMap<object>(async () => (await others()).HostsScreen);
const Host = lazyWithSiteMap(async () => (await others()).HostScreen);
const Pool = lazy(async () => (await others()).PoolScreen);
const Operations = lazy(async () => (await others()).OperationsScreen);
const Section = lazyWithSiteMap(async () => (await others()).SectionScreen);
const More = lazyWithSiteMap<object>(async () => (await others()).MoreScreen);
const Console = lazy(async () => (await others()).ConsoleScreen);
const Palette = lazyWithSiteMap<object>(async () => (await others()).Palette);
const Shortcuts = lazy(async () => (await others()).Shortcuts);

async function loadSiteMap(features: readonly WebFeature[]): Promise<SiteMap> {
  const [{ siteMapOf }, ...tabs] = await Promise.all([
    others(),
    ...features.map(({ load }) => load?.() ?? {}),
  ]);
  return siteMapOf(furtherSections(features), tabs);
}

/** A lazy component that also waits for the tabs of the features. */
function lazyWithSiteMap<Props extends object>(
  load: () => Promise<FunctionComponent<WithSiteMap & Props>>,
): FunctionComponent<WithFeatures & Props> {
  return lazy<WithFeatures & Props>(async ({ features }) => {
    const siteMap = await loadSiteMap(features);
    const Loaded = await load();
    return (props) => <Loaded {...props} siteMap={siteMap} />;
  });
}

const SECTIONS = [
  { path: "", title: "Cluster", icon: "cluster" },
  { path: "vms", title: "VMs", icon: "vm" },
  { path: "hosts", title: "Hosts", icon: "host", isFoldedForTeams: true },
  { path: "operations", title: "Operations", icon: "operations" },
] as const;

/** The whole page. It is drawn again whenever the cluster or the URL changes. */
export function App({ features }: WithFeatures) {
  useObserved(clusterChange);
  const [section = "", uuid = "", tab = ""] = useObserved(place).pathname.split("/").slice(2);
  const { state } = cluster.link;
  const signsInAgain = useObserved(isLoginTab);
  useProblemPolling(section + uuid);
  useLayoutEffect(() => void (state === "signed-out" && closeDialog()), [state]);
  if (state === "connecting") return null;
  const isConsole = section === "vms" && (tab === "screen" || tab === "serial");
  const isSigningIn = signsInAgain || features.some(({ isSignInLink }) => isSignInLink?.(place.value.hash));
  const loadAdvice = async () => (await others()).adviceView(await loadSiteMap(features));
  return (
    <div class={state}>
      <AdviceLoader.Provider value={loadAdvice}>
        {state === "signed-out" || isSigningIn
          ? <Login features={features} />
          : isConsole
          ? <Console uuid={uuid} kind={tab} notes={<LinkNotes />} />
          : <Shell section={section} features={features}>{screenAt(section, uuid, tab, features)}</Shell>}
        <Overlays />
      </AdviceLoader.Provider>
    </div>
  );
}

function screenAt(
  section: string,
  uuid: string,
  tab: string,
  features: readonly WebFeature[],
): ComponentChildren {
  if (cluster.hosts.size === 0 && !cluster.isLive) return <Heading title="No connection" />;
  if (section === "") {
    return cluster.isTeam ? <TeamScreen features={features} /> : <ClusterScreen features={features} />;
  }
  if (section === "storage" && uuid === "pools" && tab) return <Pool key={tab} uuid={tab} />;
  const further = furtherSections(features).find(({ path }) => path === section);
  if (further) return <Section section={further} tab={uuid} features={features} />;
  if (section === "more") return <More features={features} />;
  if (section === "operations") return <Operations />;
  if (section === "hosts") {
    return uuid === ""
      ? <Hosts features={features} />
      : <Host key={uuid} uuid={uuid} tab={tab} features={features} />;
  }
  if (section === "vms" && uuid === "new") return <NewVm features={features} />;
  if (section === "vms") {
    return uuid === "" ? <Vms /> : <Vm key={uuid} uuid={uuid} tab={tab} features={features} />;
  }
  return (
    <>
      <Heading title="Not found" />
      <Empty icon="search" title="There is no such page">
        <a href="/ui/">Show the cluster</a>
      </Empty>
    </>
  );
}

function Shell({ section, features, children }: Parent & WithFeatures & { readonly section: string }) {
  const main = useRef<HTMLElement>(null);
  const { pathname } = place.value;
  const [first] = useState(place.value);
  // As if a new page had been loaded, unless the screen has put the focus somewhere.
  useLayoutEffect(() => {
    main.current?.scrollTo(0, 0);
    if (place.value !== first && !main.current?.contains(document.activeElement)) main.current?.focus();
  }, [pathname]);
  // Afterwards, all screens work while the host is away. One that fails to load says so itself.
  useLayoutEffect(() => void setTimeout(() => void loadSiteMap(features).catch(() => {}), 1_000), []);
  const palette = () => showDialog(() => <Palette features={features} />);
  const shortcuts = () => showDialog(() => <Shortcuts />);
  const search = () => {
    const input = document.getElementById("search");
    if (input) input.focus();
    else go("/ui/vms#search");
  };
  const like = /^\/ui\/vms\/([0-9a-f-]{36})/.exec(pathname)?.[1];
  useKeys({
    "ctrl+k": palette,
    "?": shortcuts,
    "/": search,
    "n": cluster.may("operator") ? () => go(`/ui/vms/new${like ? `?like=${like}` : ""}`) : undefined,
    ...Object.fromEntries(SECTIONS.map(({ path }, at) => [at + 1, () => go(`/ui/${path}`)])),
  });
  const { user, isInsecure } = cluster.link;
  const further = furtherSections(features).filter(maySee);
  const sections = useUnfolded([...SECTIONS, ...further], section);
  const problemCount = countProblems();
  const signOut = () => {
    request("DELETE /session").then(
      reconnect,
      (error) => tell("bad", `Cannot sign out: ${messageOf(error)}`),
    );
  };
  return (
    <div class="shell">
      <a class="skip" href="#main">Skip to the content</a>
      <header class="top">
        <a class="brand" href="/ui/">
          <img src="/ui/files/icon.svg" alt="" width="26" height="26" />virtxd
        </a>
        <button type="button" class="finder" onClick={palette}>
          <Icon name="search" />
          <span>Find or do anything</span>
          <kbd aria-hidden="true">Ctrl K</kbd>
        </button>
        <ManualLink />
        <span class={`badge ${cluster.isLive ? "good" : "bad"} link-state`}>
          {cluster.isLive ? "Live" : "Not live"}
        </span>
        {user && !isInsecure && (
          <>
            <span class="user">
              <UserName id={user.name} /> <span class="muted">· {user.role}</span>
            </span>
            <button type="button" class="quiet" aria-label="Sign out" title="Sign out" onClick={signOut}>
              <Icon name="leave" />
            </button>
          </>
        )}
      </header>
      <nav aria-label="Main navigation">
        {sections.map(({ path, title, icon }) => (
          <a
            key={path}
            class={SECTIONS.some((one) => one.path === path) ? "" : "minor"}
            href={`/ui/${path}`}
            aria-current={path === section ? "page" : undefined}
          >
            <Icon name={icon} />
            {path === "" && (cluster.isTeam || cluster.isAlone) ? "Overview" : title}
            {path === "" && problemCount > 0 && (
              <span class="tally" title={counted(problemCount, "problem")} aria-hidden="true">
                {problemCount}
              </span>
            )}
          </a>
        ))}
        <a
          class={sections.length < SECTIONS.length + further.length ? "more needed" : "more"}
          href="/ui/more"
          aria-current={section === "more"
            ? "page"
            : SECTIONS.every(({ path }) => path !== section) || undefined}
        >
          <Icon name="more" />More
        </a>
        <button type="button" class="minor" onClick={shortcuts}>
          <Icon name="keys" />Shortcuts
        </button>
        <a class="minor" href="/docs">
          <Icon name="book" />API
        </a>
      </nav>
      <main id="main" ref={main} tabIndex={-1}>
        <LinkNotes />
        {isInsecure && section === "" && (
          <Note tone="warn">
            Anyone who can reach this host controls the cluster. To fix that, run{" "}
            <code>virtx cluster secure</code> as root on a host.
          </Note>
        )}
        {children}
      </main>
    </div>
  );
}

/** Says why what is shown may not be true. */
function LinkNotes() {
  const { state, lostAt, doubts = [] } = cluster.link;
  if (state !== "lost") return <>{doubts.map((doubt) => <Note key={doubt} tone="warn">{doubt}</Note>)}</>;
  return (
    <Note tone="bad">
      <strong>The host of this web UI, {location.hostname}, does not answer.</strong>{" "}
      {lostAt ? `Showing the state as of ${dateText(lostAt, "medium")}. ` : ""}
      The web UI reconnects automatically. Every other host serves it too.
    </Note>
  );
}
