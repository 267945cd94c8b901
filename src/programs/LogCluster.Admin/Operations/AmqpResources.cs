using System.Globalization;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Rules.Patterns;
using Values = System.Collections.Generic.Dictionary<string, string>;

namespace LogCluster.Admin.Operations;

/// <summary>
/// Lists, sets and deletes the resources of one <see cref="AmqpKind"/>, as text values by field name. Throws <see cref="AdminException"/>.
/// </summary>
public sealed class AmqpResources(Cluster cluster, AmqpKind kind)
{
    private const string BindingKey = "properties_key";
    private const string NoLimit = "-1";
    private const string AdministratorTag = "administrator";

    private static readonly string[] KnownTags = [AdministratorTag, "monitoring", "policymaker", "management", "impersonator"];

    private static readonly JsonSerializerOptions Readable = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    private readonly ManagementClient _api = new(cluster);

    /// <summary>Lists the resources visible to the caller, excluding the implicit bindings of the default exchange.</summary>
    public async Task<List<Values>> ListAsync()
    {
        var path = kind == AmqpKind.Exchanges ? "declared-exchanges" : kind.Id;
        // Before the first client has connected, only the list of virtual hosts is served. It initializes the rest.
        var rows = await _api.GetAsync(path)
            ?? (await _api.HasAsync("vhosts") ? await _api.GetAsync(path) : null)
            ?? throw new AdminException("This cluster does not serve AMQP. To enable it, set amqp.listeners.");
        return [.. rows.AsArray().Where(row => (string?)row!["source"] != "").Select(row => ValuesOf(row!))];
    }

    /// <summary>
    /// Plans creating or updating a resource, filling omitted fields with their current values or defaults. It validates patterns here,
    /// because the cluster revokes a permission whose replacement it rejects.
    /// </summary>
    /// <param name="isForced">Whether to accept a tag that grants nothing.</param>
    public async Task<AmqpChange> PlanSetAsync(Values given, bool isForced = false)
    {
        var before = await FindAsync(given);
        var after = kind.Fields.ToDictionary(
            field => field.Name,
            field => Normalized(field, given.GetValueOrDefault(field.Name) ?? before?[field.Name]),
            StringComparer.Ordinal
        );
        if (kind == AmqpKind.Exchanges && before is not null && after.Except(before).Any())
            throw new AdminException(
                $"Exchange {after["name"]} exists with other properties, which AMQP cannot change. Use a policy, or delete it first."
            );
        if (before is null)
            NewNames.RequireTrimmed(kind.Singular, after.GetValueOrDefault("name"));
        if (!isForced && TagsOf(after).Except([.. KnownTags, .. TagsOf(before)], StringComparer.Ordinal).FirstOrDefault() is { } unknown)
            throw new AdminException(
                $"The tag {unknown} grants nothing. Use {string.Join(", ", KnownTags)}, separated by commas.",
                AdminFault.ForceRequired
            );
        var change = new AmqpChange(before, after)
        {
            Changes =
            [
                .. from field in kind.Fields
                where field.Type != AmqpFieldType.Password && after[field.Name] != (before?[field.Name] ?? "")
                select new Difference(field.Label, before?[field.Name], after[field.Name]),
            ],
            Warnings = [.. await FindLossesAsync(before, after), .. await ForecastAsync(before, after)],
        };
        if (kind.IsPolicy)
            await _api.ValidateAsync(PathOf(after), BodyOf(change));
        return change;
    }

    /// <summary>Plans saving a form, which either adds a resource or edits the one that it has shown.</summary>
    /// <param name="former">The shown values; null for a new resource.</param>
    public async Task<AmqpChange> PlanEditAsync(Values given, Values? former)
    {
        var change = await PlanSetAsync(given);
        if (change.Before is not null && former is null)
            throw new AdminException($"This {kind.Singular} already exists. Edit it instead.");
        // A binding consists only of keys, so editing replaces it.
        return kind == AmqpKind.Bindings && former is not null && change.After.Except(former).Any()
            ? change with
            {
                Replaced = (await PlanDeletionAsync(former)).Resource,
            }
            : change;
    }

    /// <summary>Applies a change. A new binding is created before the one that it replaces is deleted, so no message is missed.</summary>
    public async Task ApplyAsync(AmqpChange change)
    {
        await SetAsync(change);
        if (change.Replaced is not null)
            await DeleteAsync(change.Replaced);
    }

    private static string[] TagsOf(Values? user) =>
        (user?.GetValueOrDefault("tags") ?? "").Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);

    private static bool IsAdministrator(Values? user) => TagsOf(user).Contains(AdministratorTag, StringComparer.Ordinal);

    /// <summary>Returns warnings about the table entries and the last administrator tag that a change removes.</summary>
    private async Task<List<PlanWarning>> FindLossesAsync(Values? before, Values after)
    {
        List<PlanWarning> warnings = [];
        foreach (var field in kind.Fields.Where(field => field.Type == AmqpFieldType.Table && before is not null))
        {
            var kept = TableOf(field, after[field.Name]);
            if (TableOf(field, before![field.Name]).Where(pair => !kept.ContainsKey(pair.Key)).ToList() is [_, ..] removed)
                warnings.Add(new PlanWarning.TableReplaced(field.Name, removed.ConvertAll(pair => $"{pair.Key}={pair.Value}")));
        }

        if (IsAdministrator(before) && !IsAdministrator(after) && (await ListAsync()).Count(IsAdministrator) == 1)
            warnings.Add(new PlanWarning.LastAdministrator(after["name"]));
        return warnings;
    }

    /// <summary>Returns warnings about the messages that a new, changed or deleted policy removes; none for other kinds.</summary>
    private async Task<List<PlanWarning>> ForecastAsync(Values? before, Values? after)
    {
        if (!kind.IsPolicy)
            return [];
        var host = (after ?? before)![AmqpKind.HostField];
        var current = (await ListAsync()).FindAll(policy => policy[AmqpKind.HostField] == host);
        var planned = current.Where(policy => policy["name"] != before?["name"]).Append(after).OfType<Values>();
        return [.. PolicyForecast.Of(await _api.QueuesAsync(host), current.ConvertAll(PolicyOf), [.. planned.Select(PolicyOf)])];
    }

    private PolicyForecast.Policy PolicyOf(Values policy)
    {
        return new(
            policy["name"],
            BoundedRegex.TryParse(policy["pattern"], out var pattern, out var error) ? pattern : throw Invalid(FieldOf("pattern"), error),
            policy["apply-to"],
            long.TryParse(policy["priority"], CultureInfo.InvariantCulture, out var priority)
                ? priority
                : throw Invalid(FieldOf("priority"), "Use a whole number."),
            TableOf(FieldOf("definition"), policy["definition"])
        );

        AmqpField FieldOf(string name) => kind.Fields.First(field => field.Name == name);
    }

    private Task<JsonNode?> SetAsync(AmqpChange change)
    {
        // The exchange of a topic permission is named only in the body.
        return kind == AmqpKind.Bindings
            ? _api.ChangeAsync("POST", PathOf(change.After), BodyOf(change))
            : _api.ChangeAsync("PUT", [.. PathOf(change.After).Take(3)], BodyOf(change));
    }

    private JsonObject BodyOf(AmqpChange change)
    {
        var (body, limits) = (new JsonObject(), new JsonObject());
        foreach (var field in kind.Fields)
        {
            var text = change.After[field.Name];
            if (field.Type == AmqpFieldType.Table)
                body[field.Name] = TableOf(field, text);
            else if (field.Type == AmqpFieldType.Limit && text != (change.Before?[field.Name] ?? ""))
                limits[field.Name] = text.Length > 0 ? text : NoLimit;
            else if (field.Type != AmqpFieldType.Password || text.Length > 0)
                body[field.Name] = text;
        }
        body["limits"] = limits;
        return body;
    }

    /// <summary>Finds a resource by its key fields, and returns it with warnings about what else its deletion removes.</summary>
    public async Task<(Values Resource, List<PlanWarning> Warnings)> PlanDeletionAsync(Values keys)
    {
        var found = await FindAsync(keys)
            ?? throw new AdminException($"There is no such {kind.Singular}, or you lack permission to see it.");
        if (kind == AmqpKind.VirtualHosts)
            return (
                found,
                [
                    .. (await _api.QueuesAsync(found["name"])).Select(queue => new PlanWarning.QueueDeleted(
                        queue.Name,
                        queue.Figures.Ready + queue.Figures.Unacknowledged,
                        queue.Figures.Consumers ?? 0
                    )),
                ]
            );
        var routes = kind == AmqpKind.Users ? await _api.RoutesOfAsync(found["name"]) : [];
        var grants = kind == AmqpKind.Users ? await UserDeletion.ListGrantsAsync(cluster, found["name"]) : [];
        var bindings =
            kind == AmqpKind.Exchanges
                ? (await _api.BindingsAsync(found[AmqpKind.HostField])).FindAll(binding => binding.Source == found["name"])
                : [];
        return (
            found,
            [
                .. grants,
                .. await ForecastAsync(found, after: null),
                .. routes.Select(route => new PlanWarning.RouteLosesOwner(route)),
                .. bindings.Select(binding => new PlanWarning.BindingDeleted(binding.Source, binding.Target)).Distinct(),
            ]
        );
    }

    /// <summary>Deletes an AMQP resource.</summary>
    /// <param name="resource">As <see cref="PlanDeletionAsync"/> returned it.</param>
    /// <param name="isForced">Lets the last administrator delete itself.</param>
    public Task DeleteAsync(Values resource, bool isForced = false) =>
        _api.ChangeAsync(
            "DELETE",
            kind == AmqpKind.Bindings ? [.. PathOf(resource), resource[BindingKey]] : PathOf(resource),
            query: isForced ? "?force=true" : ""
        );

    private static string Normalized(AmqpField field, string? given) =>
        (given ?? field.Default) switch
        {
            null => throw Invalid(field, "A value is required."),
            "" when field is { IsKey: true, Default: not "" } => throw Invalid(field, "A value is required."),
            var text when field.Type == AmqpFieldType.Pattern && !BoundedRegex.TryParse(text, out _, out var error) => throw Invalid(
                field,
                $"{error} To match every name, use .*"
            ),
            var text => field.Type == AmqpFieldType.Table ? TextOf(TableOf(field, text)) : text,
        };

    private static JsonObject TableOf(AmqpField field, string text)
    {
        try
        {
            return text.TrimStart().StartsWith('{')
                ? JsonNode.Parse(text, documentOptions: new() { AllowDuplicateProperties = false })!.AsObject()
                : ManagementClient.TableOf(
                    text.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries).Select(PairOf),
                    isTyped: true
                );
        }
        catch (JsonException e)
        {
            throw Invalid(field, e.Message);
        }

        KeyValuePair<string, string> PairOf(string pair) =>
            pair.Split('=', 2, StringSplitOptions.TrimEntries) is [var name, var value]
                ? new(name, value)
                : throw Invalid(field, $"Write {pair} as NAME=VALUE.");
    }

    internal static string TextOf(JsonNode? value) =>
        value switch
        {
            JsonArray items => string.Join(',', items),
            JsonObject { Count: 0 } => "",
            JsonObject table => new JsonObject(
                table
                    .OrderBy(pair => pair.Key, StringComparer.Ordinal)
                    .Select(pair => KeyValuePair.Create(pair.Key, pair.Value?.DeepClone()))
            ).ToJsonString(Readable),
            _ => $"{value}",
        };

    private static AdminException Invalid(AmqpField field, string reason) => new($"{field.Label}: {reason}", AdminFault.InvalidInput);

    private async Task<Values?> FindAsync(Values given)
    {
        var keys = kind
            .Fields.Where(field => field.IsKey)
            .Select(field => (field.Name, Value: Normalized(field, given.GetValueOrDefault(field.Name))))
            .ToList();
        return (await ListAsync()).Find(row => keys.TrueForAll(key => row[key.Name] == key.Value));
    }

    private Values ValuesOf(JsonNode row)
    {
        var values = kind.Fields.ToDictionary(
            field => field.Name,
            field =>
                field.Type != AmqpFieldType.Limit ? TextOf(row[field.Name])
                : TextOf(row["limits"]?[field.Name]) is not NoLimit and var limit ? limit
                : "",
            StringComparer.Ordinal
        );
        if (kind == AmqpKind.Bindings)
            values[BindingKey] = $"{row[BindingKey]}";
        return values;
    }

    private string[] PathOf(Values values) =>
        kind == AmqpKind.Bindings
            ? [kind.Id, values[AmqpKind.HostField], "e", values["source"], values["destination_type"][..1], values["destination"]]
            : [kind.Id, .. kind.Fields.Where(field => field.IsKey).Select(field => values[field.Name])];
}

/// <summary>The field values of an AMQP resource before and after a planned change.</summary>
/// <param name="Before">Null for a new resource.</param>
public sealed record AmqpChange(Values? Before, Values After)
{
    /// <summary>The fields that change, except for a password.</summary>
    public IReadOnlyList<Difference> Changes { get; init; } = [];

    public IReadOnlyList<PlanWarning> Warnings { get; init; } = [];

    /// <summary>The binding that an edit replaces.</summary>
    internal Values? Replaced { get; init; }
}
