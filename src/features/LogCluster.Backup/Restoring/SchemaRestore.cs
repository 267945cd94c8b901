using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Rules;
using LogCluster.SchemaRegistry;
using LogCluster.StateMachines;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Restores the schemas that restored records require, when <c>_schemas</c> itself is not restored. It includes the restored topics'
/// subjects, and subjects not tied to a topic, which any record may use.
/// </summary>
internal sealed class SchemaRestore(BackupContext node, SavedSchemas saved)
{
    private const int BatchBytesMax = 500_000;

    /// <summary>
    /// The number of schema ids to skip. The source cluster may have assigned them after the restore point, and producers cache ids.
    /// </summary>
    private const int IdGap = 10_000;

    private static readonly string Remedy = $"restore into an empty cluster, or without schemas: --except {RegistryCall.Topic}";

    /// <summary>
    /// Plans the missing schemas; null if there are none. Throws <see cref="PermanentFailureException"/> if schema ids conflict.
    /// </summary>
    public static async Task<SchemaRestore?> PlanAsync(BackupContext node, RestorePlan plan)
    {
        if (plan.Selection.Schemas is not { } topic || plan.Topics is [])
            return null;
        var restored = plan.Topics.Find(one => one.Saved == topic);
        if (restored is { Name: not RegistryCall.Topic })
            return null;
        var others = plan
            .Point.Topics.Except(plan.Topics.Select(one => one.Saved))
            .Select(one => one.Name)
            .ToHashSet(StringComparer.Ordinal);
        var schemas = new SavedSchemas(name => !others.Contains(name) && (!plan.Selection.IsWide || plan.Selection.Covers(name)));
        try
        {
            await LoadAsync(node, plan, topic, schemas);
            var reservedId = ReservedIdOf(schemas);
            if (restored is not null)
            {
                plan.ReservedSchemaId = reservedId;
                return null;
            }

            // The registry that has survived knows all of its ids.
            schemas.ReservedId = node.Image.FindTopic(topic.Id) is null ? reservedId : 0;
            if ((await node.RequireRegistry().FindMissingAsync(schemas)).Records is [])
                return null;
        }
        catch (Exception e) when (e.IsPermanent())
        {
            throw new PermanentFailureException($"{e.Message}; {Remedy}", e);
        }

        if (node.Config.SchemaRegistryListener is not { Length: > 0 })
            throw new PermanentFailureException($"schemas are missing, and {RegistryCall.ListenerKey} is not set; {Remedy}");
        plan.Report.Notes.Add("Missing schemas for these records are restored with their original ids.");
        return new(node, schemas);
    }

    /// <summary>
    /// Writes the missing schemas. It compares again after each batch, so it is idempotent and detects concurrent registrations.
    /// </summary>
    public async Task RunAsync(StepSender steps)
    {
        var registry = node.RequireRegistry();
        await registry.TryCreateTopicAsync();
        while (await registry.FindMissingAsync(saved) is ([_, ..] missing, var offset))
        {
            var topic = node.Image.FindTopic(RegistryCall.Topic)
                ?? throw new RetryLaterException($"{RegistryCall.Topic} cannot be created");
            var request = new RestoreSchemasRequest { Offset = offset };
            foreach (var record in FirstBatchOf(missing))
                request.Records.Add(new() { Key = record.Key!.Value, Value = record.Value!.Value });
            await steps.SendAsync(steps.LeaderOf(topic, 0), RpcCalls.RestoreSchemas, request);
        }
    }

    /// <summary>Returns the id above which new schemas are safe from those that the source has registered since; 0 for none.</summary>
    public static int ReservedIdOf(SavedSchemas schemas) =>
        schemas.HighestId is > 0 and < int.MaxValue - (2 * IdGap) and var id ? id + IdGap : 0;

    private static async Task LoadAsync(BackupContext node, RestorePlan plan, RestorePoint.SavedTopic topic, SavedSchemas schemas)
    {
        var reader = new ExtentReader(plan.Archive, topic.Id, node.Memory);
        await foreach (var page in new ExtentIndex(plan.Archive, topic).ReadWholeAsync((_, cause) => OnDamage(cause)))
        {
            await foreach (var (_, batches, damage) in reader.ReadAsync(page.Where(extent => extent.Partition == 0)))
            {
                if (damage is not null)
                    OnDamage(damage);
                schemas.Add(batches.Span);
            }
        }

        void OnDamage(string cause) =>
            plan.AddDifferences(
                plan.Request.SkipsDamage ? $"Schemas may be missing, because {cause}." : throw new PermanentFailureException(cause)
            );
    }

    private static IEnumerable<StateRecord> FirstBatchOf(List<StateRecord> records)
    {
        var sizeBytes = 0L;
        return records.TakeWhile((record, index) => (sizeBytes += record.SizeBytesMax) <= BatchBytesMax || index == 0);
    }
}
