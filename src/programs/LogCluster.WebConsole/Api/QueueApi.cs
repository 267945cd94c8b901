using LogCluster.Admin;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Consumers;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Queues;
using LogCluster.Rules.Selectors;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>
/// Queues, whichever protocol reads them. A share group has the empty virtual host. A skip and a pause are those of the queue's group.
/// </summary>
internal static class QueueApi
{
    private const int MessagesMax = 50;

    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/queues", ListAsync).WithSummary("All AMQP queues and all share groups, with their status.");
        api.MapPost("/queues/preview", PlanCreationAsync).AsPreview("Validates and previews a new queue.");
        api.MapPost("/queues", CreateAsync).WithSummary("Creates an AMQP queue, or a share group.");
        api.MapGet("/queue-summary", SummarizeAsync).WithSummary("The totals of queued messages, consumers and AMQP connections.");
        api.MapGet("/queue-names", NamesAsync).WithSummary("The topic and the group of each durable AMQP queue.");
        api.MapGet("/queue", DescribeAsync).WithSummary("A queue with its consumers and bindings.");
        api.MapGet("/queue/messages", PeekAsync)
            .WithSummary("Returns the first 50 ready or unacknowledged messages without consuming them.");
        api.MapPost("/queue/messages", PublishAsync).WithSummary("Publishes one message.");
        api.MapGet("/queue/emptying", PlanEmptyingAsync).WithSummary("Previews a purge, or a move if it has a target.");
        api.MapPost("/queue/emptying", EmptyAsync).WithSummary("Purges or moves all messages that the queue has now.");
        api.MapGet("/queue/redrive", PlanRedriveAsync).WithSummary("Previews a redrive of the dead letters in a queue.");
        api.MapPost("/queue/redrive", RedriveAsync).WithSummary("Redrives each dead letter in a queue once.");
        api.MapGet("/queue/deletion", PlanDeletionAsync).WithSummary("Previews the deletion of a queue.");
        api.MapDelete("/queue", DeleteAsync).WithSummary("Deletes an AMQP queue with its messages, or a share group.");
        api.MapGet("/connections", ConnectionsAsync).WithSummary("The AMQP connections of all nodes.");
        api.MapGet("/connections/closing", PlanClosingAsync).WithSummary("Previews the closing of a connection.");
        api.MapDelete("/connections", CloseAsync).WithSummary("Closes an AMQP connection.");
    }

    private static Task<QueueInfo> RequireAsync(AdminClient admin, string name, string vhost) =>
        new QueueSurvey(admin, CancellationToken.None).RequireAsync(name, vhost);

    private static Task<View<QueueRow[]>> ListAsync(Session session) => session.ViewAsync<QueueRow[]>("queues", async (admin, former) =>
        {
            var before = (former ?? []).ToDictionary(row => (row.Vhost, row.Name), row => row.Sample);
            var queues = await new QueueSurvey(admin, CancellationToken.None).ListAsync();
            return [.. queues.Select(queue => RowOf(queue, before.GetValueOrDefault((queue.Vhost, queue.Name))))];
        });

    private static Task<View<QueueRow>> DescribeAsync(Session session, string name, string vhost = "") =>
        session.ViewAsync<QueueRow>($"queue {vhost.Length} {vhost} {name}", async (admin, former) =>
        {
            var queue = await RequireAsync(admin, name, vhost);
            return RowOf(queue, former?.Sample) with { Past = GroupApi.PastOf(queue.Diagnosed) };
        });

    private static Task<View<QueueSummary>> SummarizeAsync(Session session) => session.ViewAsync("queue summary", async admin =>
        {
            var queues = await new QueueSurvey(admin, CancellationToken.None).ListFiguresAsync();
            return new QueueSummary(
                queues.Count,
                queues.Count(queue => queue.Ready is null),
                queues.Sum(queue => queue.Ready ?? 0),
                queues.Sum(queue => queue.Unacknowledged ?? 0),
                queues.Sum(queue => queue.Consumers ?? 0),
                (await new ManagementClient(admin.Cluster).ConnectionsAsync()).Count
            );
        });

    private static QueueRow RowOf(QueueInfo queue, QueueInfo? former)
    {
        var text = QueueText.DiagnosisOf(queue);
        return new(
            queue.Vhost,
            queue.Name,
            queue.Group,
            queue.Topics,
            queue.WithRatesSince(former).Figures,
            QueueText.ConditionOf(queue),
            QueueText.IsProblem(queue),
            text.Sentence,
            text.Next,
            queue.Diagnosed is null ? [] : Remedies.Of(queue.Diagnosed),
            queue.Diagnosed?.Notes?.IsHeld,
            queue.Consumers,
            queue.Bindings,
            queue.Arguments,
            queue.Policy,
            queue.Subscription
        )
        {
            Sample = queue,
        };
    }

    private static Task<View<AmqpQueueStorage[]>> NamesAsync(Session session) =>
        session.ViewAsync("queue names", async admin => (await new ManagementClient(admin.Cluster).StorageAsync()).ToArray());

    private static QueueCreation CreationOf(AdminClient admin, NewQueue queue)
    {
        if (Array.Exists(queue.Bindings, binding => binding is null))
            throw Input.BadRequest("A binding cannot be null.");
        var settings = queue.Settings.ToDictionary(
            one => one.Key,
            one => Units.ParseSetting(one.Key, one.Value ?? ""),
            StringComparer.Ordinal
        );
        return new(admin, queue with { Settings = settings });
    }

    private static Task<Preview> PlanCreationAsync(Session session, NewQueue body) =>
        session.CallAsync(async admin =>
        {
            var plan = await CreationOf(admin, body).PlanAsync();
            var kind = plan.Topic is null
                ? $"an empty, durable queue in the virtual host {plan.Vhost}"
                : $"a share group on the {(plan.CreatesTopic ? "new " : "")}topic {plan.Topic}";
            return Preview.OfChanges(new Difference($"Queue {body.Name}", Now: null, kind));
        });

    private static Task<Outcome> CreateAsync(Session session, NewQueue body) =>
        session.ChangeAsync(async admin =>
        {
            var creation = CreationOf(admin, body);
            await creation.ApplyAsync(await creation.PlanAsync());
            return $"Created {body.Name}.";
        });

    private static Task<View<MessageList>> PeekAsync(Session session, string name, string vhost = "", string selector = "") =>
        session.ViewAsync($"messages {vhost.Length} {vhost} {name.Length} {name} {selector}", async admin =>
        {
            var queue = await RequireAsync(admin, name, vhost);
            var messages = await OpenMessages.FindAsync(admin, queue.RequireGroup(), queue.DefaultPriority, ParseSelector(selector));
            var first = messages
                .ReadAsync(CancellationToken.None)
                .Take(MessagesMax)
                .Select((ConsumedRecord record, CancellationToken _) => admin.Schemas.DecodeAsync(record));
            return new MessageList(
                await first.Select(record => new MessageRow(record.Partition.Topic, RecordApi.ListedRowOf(record))).ToArrayAsync(),
                messages.IsExact
            );
        });

    private static MessageSelector? ParseSelector(string text)
    {
        try
        {
            return MessageSelector.Parse(text);
        }
        catch (FormatException e)
        {
            throw new AdminException($"Cannot browse the queue: {e.Message}.");
        }
    }

    private static Task<Outcome> PublishAsync(Session session, NewMessage body, string name, string vhost = "") =>
        session.ChangeAsync(async admin =>
        {
            using var publisher = new QueuePublisher(admin, await RequireAsync(admin, name, vhost), body.ToHeaders());
            await publisher.PublishAsync(body.Body);
            await publisher.FlushAsync();
            return $"Published to {name}.";
        });

    private static async Task<QueueEmptying> EmptyingAsync(AdminClient admin, QueueInfo queue, string? target, string targetVhost) =>
        new(admin, queue, target is null ? null : await RequireAsync(admin, target, targetVhost));

    private static Task<Preview> PlanEmptyingAsync(
        Session session,
        string name,
        string? target,
        string vhost = "",
        string targetVhost = ""
    ) =>
        session.CallAsync(async admin =>
        {
            var queue = await RequireAsync(admin, name, vhost);
            var plan = await (await EmptyingAsync(admin, queue, target, targetVhost)).PlanAsync();
            var preview = Preview.Of(plan.Warnings) with { Removal = await Removal.OfAsync(admin, queue, plan.Warnings) };
            var messages = Plural.Of(plan.Count, "message");
            Difference[] gain = target is null ? [] : [new(target, null, $"{messages} more")];
            return preview with { IsReady = preview.IsReady && plan.Count > 0, Changes = [new(name, messages, "none"), .. gain] };
        });

    private static Task<Outcome> EmptyAsync(
        Session session,
        string name,
        string? target,
        long? count,
        string? queueId,
        string vhost = "",
        string targetVhost = ""
    ) =>
        session.ChangeAsync(async admin =>
        {
            var queue = await RequireAsync(admin, name, vhost);
            var emptying = await EmptyingAsync(admin, queue, target, targetVhost);
            var plan = await emptying.PlanAsync();
            (await Removal.OfAsync(admin, queue, plan.Warnings)).RequireConfirmed(count, queueId);
            // A move that ends halfway would double messages, so it continues without its browser.
            var movedCount = await emptying.ApplyAsync(plan, CancellationToken.None);
            return target is null ? $"Purged {name}." : $"Moved {Plural.Of(movedCount, "message")} to {target}.";
        });

    private static Task<Preview> PlanRedriveAsync(
        Session session,
        string name,
        string? origin,
        CancellationToken aborted,
        string vhost = ""
    ) =>
        session.CallAsync(async admin =>
        {
            var plan = await new QueueRedrive(admin, await RequireAsync(admin, name, vhost), new(origin)).PlanAsync(aborted);
            return Preview.Of(plan.Warnings) with
            {
                IsReady = plan.Open.Count > 0 || plan.Warnings.Count > 0,
                DeadLetters = DeadLetterApi.RowsOf(plan.Open),
            };
        });

    private static Task<Outcome> RedriveAsync(Session session, string name, string? origin, CancellationToken aborted, string vhost = "") =>
        session.ChangeAsync(async admin =>
        {
            var redrive = new QueueRedrive(admin, await RequireAsync(admin, name, vhost), new(origin));
            return $"Sent {Plural.Of(await redrive.ApplyAsync(await redrive.PlanAsync(aborted), aborted), "message")} back.";
        });

    private static Task<Preview> PlanDeletionAsync(Session session, string name, string vhost = "") =>
        session.CallAsync(async admin =>
        {
            var queue = await RequireAsync(admin, name, vhost);
            var warnings = new QueueDeletion(admin, queue).Plan();
            return Preview.Of(warnings) with { Removal = await Removal.OfAsync(admin, queue, warnings) };
        });

    private static Task<Outcome> DeleteAsync(Session session, string name, long? count, string? queueId, string vhost = "") =>
        session.ChangeAsync(async admin =>
        {
            var queue = await RequireAsync(admin, name, vhost);
            var deletion = new QueueDeletion(admin, queue);
            (await Removal.OfAsync(admin, queue, deletion.Plan())).RequireConfirmed(count, queueId);
            await deletion.ApplyAsync();
            return $"Deleted {name}.";
        });

    private static Task<View<AmqpConnectionRow[]>> ConnectionsAsync(Session session) =>
        session.ViewAsync("connections", async admin => (await new ManagementClient(admin.Cluster).ConnectionsAsync()).ToArray());

    private static Task<Preview> PlanClosingAsync(Session session, string name) =>
        session.CallAsync(async admin =>
        {
            var plan = await new ConnectionClosing(admin).PlanAsync(name);
            return Preview.Of(plan.Warnings) with
            {
                Changes = [.. plan.Connections.Select(one => new Difference($"{one.Client} of {one.User}", one.State, "closed"))],
            };
        });

    private static Task<Outcome> CloseAsync(Session session, string name) =>
        session.ChangeAsync(async admin =>
        {
            var closing = new ConnectionClosing(admin);
            await closing.ApplyAsync(await closing.PlanAsync(name));
            return $"Closed {name}.";
        });
}

/// <summary>
/// A queue with its status. The condition is that of its group, Down, Temporary, Unmatched, NoConsumers or DeadLetters. IsHeld is null if
/// it cannot be held.
/// </summary>
public sealed record QueueRow(
    string Vhost,
    string Name,
    string? Group,
    string[] Topics,
    QueueFigures Figures,
    string Condition,
    bool IsProblem,
    string Verdict,
    string? NextCommand,
    Remedy[] Remedies,
    bool? IsHeld,
    QueueConsumer[] Consumers,
    AmqpBindingRow[] Bindings,
    string[] Arguments,
    string? Policy,
    SubscriptionRow? Subscription
)
{
    /// <summary>The history of the queue depth; empty in a list.</summary>
    public LagPoint[] Past { get; init; } = [];

    /// <summary>The next read calculates the rates of a share group from it.</summary>
    internal QueueInfo? Sample { get; init; }
}

/// <summary>Unless it is exact, the queue may have acknowledged some of these messages out of order.</summary>
public sealed record MessageList(MessageRow[] Messages, bool IsExact);

public sealed record MessageRow(string Topic, RecordRow Record);

public sealed record NewMessage(byte[] Body, Dictionary<string, string> Headers)
{
    internal KeyValuePair<string, string>[] ToHeaders() =>
        [.. Headers.Select(header => KeyValuePair.Create(header.Key, header.Value ?? ""))];
}

/// <summary>The totals of all queues and AMQP connections that the user may see.</summary>
/// <param name="Unavailable">The number of queues that report no figures, and are missing from the totals.</param>
public sealed record QueueSummary(int Queues, int Unavailable, long Ready, long Unacknowledged, int Consumers, int Connections);
