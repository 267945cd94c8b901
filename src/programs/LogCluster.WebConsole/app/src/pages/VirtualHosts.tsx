import { Link } from "wouter";
import { useParameter } from "../address";
import { AmqpResources, isAboutUsers, tabsOf, useAmqpKinds } from "./AmqpResources";
import { Tabs } from "../parts/inputs";
import { Live, Page } from "../parts/layout";

export function VirtualHosts() {
  const tab = useParameter("tab");
  return (
    <Page title="Virtual hosts" actions={<Link href="/access">Users and permissions</Link>}>
      <Live query={useAmqpKinds()}>
        {(all) => {
          const kinds = all.filter((kind) => !isAboutUsers(kind));
          const shown = kinds.find((kind) => kind.id === tab) ?? kinds[0];
          if (!shown) return <p className="card empty">AMQP is not enabled. To enable it, set amqp.listeners.</p>;
          return (
            <>
              <Tabs label="Virtual host views" options={tabsOf(kinds)} value={shown.id} />
              <div className="card">
                <AmqpResources key={shown.id} kind={shown} />
              </div>
            </>
          );
        }}
      </Live>
    </Page>
  );
}
