using LogCluster.Admin.Amqp;
using LogCluster.Admin.Operations;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Lists and changes the resources of each <see cref="AmqpKind"/>.</summary>
internal static class AmqpApi
{
    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/amqp", KindsAsync).WithSummary("The kinds of AMQP resources, with their fields. Empty if AMQP is not enabled.");
        api.MapGet("/amqp/{kind}", ListAsync).WithSummary("The resources of one kind, as values by field name.");
        api.MapPost("/amqp/{kind}/preview", PlanSetAsync).AsPreview("Validates and previews a new or updated resource.");
        api.MapPost("/amqp/{kind}", SetAsync).WithSummary("Creates or updates a resource.");
        api.MapPost("/amqp/{kind}/deletion-preview", PlanDeletionAsync).AsPreview("Previews the deletion of a resource.");
        api.MapPost("/amqp/{kind}/deletions", DeleteAsync).WithSummary("Deletes a resource.");
    }

    private static AmqpKind Find(string kind) =>
        Array.Find(AmqpKind.All, known => known.Id == kind) ?? throw Input.BadRequest("There is no such kind of resource.");

    private static Task<View<AmqpKind[]>> KindsAsync(Session session) =>
        session.ViewAsync("amqp", async admin => await new ManagementClient(admin.Cluster).IsServedAsync() ? AmqpKind.All : []);

    private static Task<View<Dictionary<string, string>[]>> ListAsync(Session session, string kind) =>
        session.ViewAsync($"amqp {kind}", async admin => (await new AmqpResources(admin.Cluster, Find(kind)).ListAsync()).ToArray());

    private static Task<Preview> PlanSetAsync(Session session, string kind, AmqpEdit body) =>
        session.CallAsync(async admin =>
        {
            var change = await new AmqpResources(admin.Cluster, Find(kind)).PlanEditAsync(body.Values, body.Former);
            return Preview.Of(change.Warnings) with
            {
                Changes = change.Changes.Count > 0 ? [.. change.Changes] : null,
                Removal = Removal.Of(change.Warnings),
            };
        });

    private static Task<Outcome> SetAsync(Session session, string kind, long? count, AmqpEdit body) =>
        session.ChangeAsync(async admin =>
        {
            var resources = new AmqpResources(admin.Cluster, Find(kind));
            var change = await resources.PlanEditAsync(body.Values, body.Former);
            Removal.Of(change.Warnings).RequireConfirmed(count);
            await resources.ApplyAsync(change);
            return $"Saved the {Find(kind).Singular}.";
        });

    private static Task<Preview> PlanDeletionAsync(Session session, string kind, AmqpEdit body) =>
        session.CallAsync(async admin =>
        {
            var warnings = (await new AmqpResources(admin.Cluster, Find(kind)).PlanDeletionAsync(body.Values)).Warnings;
            return Preview.Of(warnings) with { Removal = Removal.Of(warnings) };
        });

    private static Task<Outcome> DeleteAsync(Session session, string kind, long? count, AmqpEdit body) =>
        session.ChangeAsync(async admin =>
        {
            var resources = new AmqpResources(admin.Cluster, Find(kind));
            var deletion = await resources.PlanDeletionAsync(body.Values);
            Removal.Of(deletion.Warnings).RequireConfirmed(count);
            await resources.DeleteAsync(deletion.Resource);
            return $"Deleted the {Find(kind).Singular}.";
        });
}

/// <summary>The values of a resource by field name. An edit also has the former values.</summary>
public sealed record AmqpEdit(Dictionary<string, string> Values, Dictionary<string, string>? Former = null);
