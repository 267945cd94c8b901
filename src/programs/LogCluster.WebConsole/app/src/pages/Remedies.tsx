import { type ReactNode, useEffect, useState } from "react";
import { brokerPath, groupPath, queuePath, topicPath } from "../address";
import { type Schemas, isReadOnly } from "../api";
import { type Permission, onCluster, onGroup, onQueue, onTopic, onTransaction } from "../permissions";
import { AddAcl } from "./Access";
import { CreateTopic } from "./CreateTopic";
import { CancelFanOut, FanOut, FinishFanOut } from "./FanOut";
import { Hold, Reset, Skip } from "./GroupActions";
import { CancelMove, ElectUnclean, Move } from "./PartitionActions";
import { HoldQueue, RedriveQueue, SkipMessage } from "./QueueActions";
import { ChooseDeadLetterTopic, EditPresentSetting, EditSetting, TakeOver } from "./Settings";
import { AbortOpen } from "./Transactions";
import { Dialog, GuardedButton, GuardedForm, GuardedLink } from "../parts/dialogs";

type Action = { label: string; requires: Permission[]; form: ReactNode };

const choices = new EventTarget();

function actionOf({
  kind,
  topic = "",
  partition: given,
  name = "",
  value = "",
}: Schemas["Remedy"]): Action | { label: string; requires?: Permission[]; href: string } {
  const partition = given ?? undefined;
  const place = partition === undefined ? topic : `${topic}-${partition}`;
  switch (kind) {
    case "Skip":
      return {
        label: "Skip this record",
        requires: [onGroup("Read", name), onTopic("Read", topic)],
        form: <Skip name={name} topic={topic} partition={partition!} />,
      };
    case "Reset":
      return {
        label: `Reset to the ${value === "latest" ? "end" : "start"} of ${place}`,
        requires: [onGroup("Read", name), onTopic("Read", topic)],
        form: <Reset name={name} topics={[topic]} partition={partition} position={value} />,
      };
    case "Release":
      return { label: "Resume the group", requires: [onGroup("AlterConfigs", name)], form: <Hold name={name} isHeld /> };
    case "FanOut":
      return {
        label: "Fan out the backlog",
        requires: [onGroup("AlterConfigs", name), onTopic("Create")],
        form: <FanOut name={name} topics={[topic]} />,
      };
    case "FinishFanOut":
      return { label: "Finish the fan-out", requires: [onGroup("AlterConfigs", name)], form: <FinishFanOut name={name} topic={topic} /> };
    case "CancelFanOut":
      return { label: "Cancel the fan-out", requires: [onGroup("AlterConfigs", name)], form: <CancelFanOut name={name} topic={topic} /> };
    case "Abort":
      return { label: "Abort the transaction", requires: [onTransaction("Write", name)], form: <AbortOpen id={name} /> };
    case "Configure":
      return {
        label: `Set ${name} of ${topic}`,
        requires: [onTopic("AlterConfigs", topic)],
        form: value ? <EditSetting topic={topic} name={name} initial={value} /> : <EditPresentSetting topic={topic} name={name} />,
      };
    case "Move":
      return { label: `Move ${place}`, requires: [onCluster("Alter")], form: <Move topic={topic} partition={partition} initial={value} /> };
    case "CancelMove":
      return { label: `Cancel the reassignments of ${topic}`, requires: [onCluster("Alter")], form: <CancelMove topic={topic} /> };
    case "ElectUnclean":
      return { label: "Elect leaders anyway", requires: [onCluster("Alter")], form: <ElectUnclean /> };
    case "CreateTopic":
      return { label: `Create ${topic}`, requires: [onTopic("Create", topic)], form: <CreateTopic name={topic} config={value} /> };
    case "ChooseDeadLetterTopic":
      return {
        label: "Choose another dead-letter topic",
        requires: [onGroup("AlterConfigs", name)],
        form: <ChooseDeadLetterTopic name={name} />,
      };
    case "TakeOver":
      return {
        label: `Take over the work of ${topic || name}`,
        requires: [topic ? onTopic("AlterConfigs", topic) : onGroup("AlterConfigs", name)],
        form: <TakeOver name={topic || name} isExchange={topic !== ""} />,
      };
    case "SkipMessage":
      return {
        label: "Skip the message",
        requires: [onQueue("Read", { name, vhost: "" })],
        form: <SkipMessage group={name} topic={topic} partition={partition!} />,
      };
    case "ReleaseQueue":
      return { label: "Resume the queue", requires: [onGroup("AlterConfigs", name)], form: <HoldQueue group={name} isHeld /> };
    case "RedriveQueue":
      return {
        label: "Redrive dead letters",
        requires: [onGroup("Read"), onTopic("Write")],
        form: <RedriveQueue name={name} vhost={value} />,
      };
    case "ShowQueue":
      return { label: "Show the queue", href: queuePath({ name, vhost: value }) };
    case "Grant":
      return { label: "Grant permission", requires: [onCluster("Alter")], form: <AddAcl /> };
    case "ShowRecords":
      return {
        label: "Show the unread records",
        requires: [onTopic("Read", topic)],
        href: `${topicPath(topic)}?partition=${partition}&from=${value}`,
      };
    case "ShowPartitions":
      return { label: `Show the partitions of ${topic}`, href: `${topicPath(topic)}?tab=partitions` };
    case "Trim":
      return { label: `Open ${topic} to trim it`, href: topicPath(topic) };
    case "ShowGroup":
      return { label: "Show the group", href: groupPath(name) };
    case "ShowBroker":
      return { label: `Show broker ${name}`, href: brokerPath(name) };
    case "ShowExchange":
      return { label: "Show the exchange", href: `/exchanges/${topic}` };
  }
}

/** The buttons of a diagnosis. In a table the row says the rest, so it gives a shorter label. */
export function Remedies({ of, label }: { of: Schemas["Remedy"][]; label?: string }) {
  return (
    <div className="remedies">
      {of.map(actionOf).map((action) =>
        "href" in action ? (
          <GuardedLink key={action.label} href={action.href} requires={action.requires ?? []}>
            {action.label}
          </GuardedLink>
        ) : (
          <ActionButton key={action.label} label={label} action={action} />
        ),
      )}
    </div>
  );
}

/** Opens the form of an action in the RemedyDialog. */
export function ActionButton({ action, label = action.label }: { action: Action; label?: string }) {
  const open = () => choices.dispatchEvent(new MessageEvent("choice", { data: action }));
  return (
    !isReadOnly() && (
      <GuardedButton requires={action.requires} onClick={open}>
        {label}
      </GuardedButton>
    )
  );
}

/** A diagnosis may change or vanish while its action runs, so the dialog lives outside of it. */
export function RemedyDialog() {
  const [action, setAction] = useState<Action>();
  useEffect(() => {
    const open = (event: Event) => setAction((event as MessageEvent).data);
    choices.addEventListener("choice", open);
    return () => choices.removeEventListener("choice", open);
  }, []);
  return (
    action && (
      <Dialog title={action.label} onClose={() => setAction(undefined)}>
        <GuardedForm requires={action.requires}>{action.form}</GuardedForm>
      </Dialog>
    )
  );
}
