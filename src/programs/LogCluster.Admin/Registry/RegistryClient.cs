using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Admin.Connections;
using LogCluster.Protocol.Rpc;
using LogCluster.SchemaFormats;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.Admin.Registry;

/// <summary>
/// A client for any Confluent-compatible schema registry. Rejected requests throw <see cref="RegistryException"/>. Calls may overlap.
/// </summary>
public sealed class RegistryClient(Func<RegistryCall, Task<RegistryReply>> send)
{
    public const string Latest = "latest";

    /// <summary>
    /// Creates a client for the cluster's built-in registry. It uses the Kafka protocol, so it requires no separate address or credentials.
    /// </summary>
    internal static RegistryClient Of(Cluster cluster) =>
        new(async call =>
        {
            var rpc = call.Method == "DELETE" ? RpcCalls.DeleteFromRegistry : RpcCalls.CallRegistry;
            return (await cluster.CallAnyAsync(rpc, HttpCalls.Of(call))).ToRegistryReply();
        });

    /// <summary>Returns whether the broker runs a registry, even one that rejects requests.</summary>
    public async Task<bool> IsEnabledAsync() => (await send(new("GET", "/", default))).Status != 0;

    public Task<List<string>> SubjectsAsync(bool withDeleted = false) =>
        CallAsync("GET", $"/subjects{Deleted(withDeleted)}", json =>
            json.EnumerateArray().Select(name => $"{name}").Order(StringComparer.Ordinal).ToList()
        );

    public Task<List<int>> VersionsAsync(string subject, bool withDeleted = false) =>
        CallAsync("GET", $"{PathOf(subject)}/versions{Deleted(withDeleted)}", json =>
            json.EnumerateArray().Select(one => one.GetInt32()).Order().ToList()
        );

    /// <summary>Reads one version of a subject.</summary>
    /// <param name="version">A number, which also finds a softly deleted version, or <see cref="Latest"/>.</param>
    public Task<SchemaVersion> ReadAsync(string subject, string version = Latest) =>
        CallAsync("GET", $"{PathOf(subject)}/versions/{Uri.EscapeDataString(version)}{Deleted(version != Latest)}", VersionOf);

    public Task<SchemaSource> ReadAsync(SchemaTag tag) =>
        CallAsync("GET", $"/schemas/{(tag.Guid is null ? "ids" : "guids")}/{tag}", SchemaSource.From);

    /// <summary>
    /// Returns a subject's latest version; null if there is no registry, the subject does not exist, or access is denied.
    /// </summary>
    public async Task<SchemaVersion?> FindAsync(string subject)
    {
        try
        {
            return await ReadAsync(subject);
        }
        catch (RegistryException e) when (e.Status is 0 or 403 or 404)
        {
            return null;
        }
    }

    /// <summary>The compatibility level in force for a subject, or for the whole registry.</summary>
    public async Task<string> LevelAsync(string? subject) =>
        (await ConfigAsync(subject))?.Level ?? (await ConfigAsync(subject: null))?.Level ?? "BACKWARD";

    public Task SetLevelAsync(string? subject, string level) => SetConfigAsync(subject, new(level));

    /// <summary>Checks a schema's compatibility with a subject, and returns the incompatibilities; empty if there are none.</summary>
    public Task<List<string>> CheckAsync(string subject, SchemaSource source) =>
        CallAsync<List<string>>(
            "POST",
            $"/compatibility{PathOf(subject)}/versions?verbose=true",
            json =>
                json.GetProperty("is_compatible").GetBoolean()
                    ? []
                    :
                    [
                        .. (json.Find("messages")?.EnumerateArray().Select(one => $"{one}") ?? []).DefaultIfEmpty(
                            "The schema is not compatible."
                        ),
                    ],
            source.AddTo([])
        );

    public async Task<SchemaVersion> RegisterAsync(string subject, SchemaSource source)
    {
        // Older registries return only the id.
        await CallAsync("POST", $"{PathOf(subject)}/versions", json => json, source.AddTo([]));
        return await CallAsync("POST", PathOf(subject), VersionOf, source.AddTo([]));
    }

    /// <summary>Deletes a subject or one of its versions, softly or permanently.</summary>
    /// <param name="version">Null for the whole subject.</param>
    public Task DeleteAsync(string subject, int? version, bool isPermanent) =>
        CallAsync(
            "DELETE",
            $"{PathOf(subject)}{(version is null ? "" : $"/versions/{version}")}{(isPermanent ? "?permanent=true" : "")}",
            json => json
        );

    /// <summary>
    /// Fetches a schema's references recursively, then parses the schema. Throws <see cref="SchemaException"/> if it is invalid.
    /// </summary>
    public async Task<Schema> ParseAsync(SchemaSource source, WorkBudget workBudget)
    {
        var (targets, open) = (new Dictionary<SchemaReference, SchemaSource>(), new Queue<SchemaReference>(source.References));
        while (targets.Count <= SchemaSource.ImportsMax && open.TryDequeue(out var reference))
        {
            if (targets.ContainsKey(reference))
                continue;
            targets[reference] = (await ReadAsync(reference.Subject, $"{reference.Version}")).Source;
            targets[reference].References.ToList().ForEach(open.Enqueue);
        }

        return source.Parse(targets.GetValueOrDefault, workBudget, isNew: false);
    }

    /// <summary>Returns the result of a request, or null if the registry responds with 404.</summary>
    internal static async Task<T?> UnlessMissingAsync<T>(Task<T> request)
        where T : class
    {
        try
        {
            return await request;
        }
        catch (RegistryException e) when (e.Status == 404)
        {
            return null;
        }
    }

    /// <summary>Returns the settings of a subject, or of the registry; null if it has none of its own.</summary>
    internal Task<SubjectConfig?> ConfigAsync(string? subject) =>
        UnlessMissingAsync(
            CallAsync("GET", PathOf(subject, "config"), json => new SubjectConfig(
                json.Find("compatibilityLevel")?.AsText(),
                bool.TryParse($"{json.Find("normalize")}", out var normalizes) ? normalizes : null,
                json.Find("alias")?.AsText()
            ))
        );

    internal Task SetConfigAsync(string? subject, SubjectConfig config)
    {
        var body = new JsonObject { ["compatibility"] = config.Level };
        if (config.Normalizes is { } normalizes)
            body["normalize"] = normalizes;
        if (config.Alias is { } alias)
            body["alias"] = alias;
        return CallAsync("PUT", PathOf(subject, "config"), json => json, body);
    }

    /// <summary>Returns the aliases of the subjects. They have no versions, so the subject list omits them.</summary>
    internal Task<List<string>> AliasesAsync() =>
        CallAsync("GET", "/schemas?aliases=true&latestOnly=true", json =>
            json.EnumerateArray()
                .Select(one => one.Find("aliases") ?? default)
                .Where(list => list.ValueKind == JsonValueKind.Array)
                .SelectMany(list => list.EnumerateArray().Select(alias => $"{alias}"))
                .ToList()
        );

    /// <summary>Returns the mode of a subject, or of the registry; null if it has none of its own.</summary>
    internal Task<string?> ModeAsync(string? subject) =>
        UnlessMissingAsync(CallAsync("GET", PathOf(subject, "mode"), json => $"{json.GetProperty("mode")}"));

    internal Task SetModeAsync(string? subject, string mode) =>
        CallAsync("PUT", $"{PathOf(subject, "mode")}?force=true", json => json, new() { ["mode"] = mode });

    internal Task ImportAsync(SchemaVersion version) =>
        CallAsync(
            "POST",
            $"{PathOf(version.Subject)}/versions",
            json => json,
            version.Source.AddTo(
                new()
                {
                    ["id"] = version.Id,
                    ["version"] = version.Version,
                    ["guid"] = version.Guid,
                }
            )
        );

    private static string Deleted(bool isWanted) => isWanted ? "?deleted=true" : "";

    private static string PathOf(string? subject, string root = "subjects") =>
        subject switch
        {
            null => $"/{root}",
            "" => throw new AdminException("A subject name is required.", AdminFault.InvalidInput),
            _ => $"/{root}/{Uri.EscapeDataString(subject)}",
        };

    private static SchemaVersion VersionOf(JsonElement json) =>
        new(
            $"{json.GetProperty("subject")}",
            json.GetProperty("version").GetInt32(),
            json.GetProperty("id").GetInt32(),
            SchemaSource.From(json)
        )
        {
            Guid = json.Find("guid")?.AsText(),
            HasRules = SchemaSource.HasContent(json.Find("ruleSet") ?? default),
        };

    private async Task<T> CallAsync<T>(string method, string target, Func<JsonElement, T> read, JsonObject? body = null)
    {
        var (status, bytes) = await send(new(method, target, body is null ? [] : RegistryCall.BytesOf(body)));
        if (status == 0)
            throw new RegistryException(
                status,
                $"This cluster has no schema registry. To enable it in LogCluster, set {RegistryCall.ListenerKey}."
            );
        try
        {
            var json = JsonElement.Parse(bytes.Span);
            return status == 200
                ? read(json)
                : throw new RegistryException(status, $"{json.GetProperty("message").ToString().TrimEnd('.')}.")
                {
                    Error = status == 403 ? ErrorCode.TopicAuthorizationFailed : ErrorCode.None,
                };
        }
        catch (Exception e)
            when (e is JsonException or InvalidOperationException or KeyNotFoundException or FormatException or SchemaException)
        {
            throw new RegistryException(
                status,
                $"The response to {method} {target} has status {status}, and did not come from a schema registry."
            );
        }
    }
}

/// <summary>The settings of a subject or of the registry. Null means unset.</summary>
internal sealed record SubjectConfig(string? Level, bool? Normalizes = null, string? Alias = null);

/// <summary>One version of a subject.</summary>
public sealed record SchemaVersion(string Subject, int Version, int Id, SchemaSource Source)
{
    internal string? Guid { get; init; }

    internal bool HasRules { get; init; }
}

/// <summary>Thrown when a schema registry rejects a request.</summary>
/// <param name="status">The HTTP status code; 0 if the cluster has no registry.</param>
public sealed class RegistryException(int status, string message)
    : AdminException(message, status == 0 ? AdminFault.NoRegistry : AdminFault.Other)
{
    public int Status => status;
}
