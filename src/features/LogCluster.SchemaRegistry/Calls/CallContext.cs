using System.Collections.Specialized;
using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Web;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Node.Authorization;
using LogCluster.Rules;
using LogCluster.SchemaFormats;
using LogCluster.SchemaFormats.Common;
using LogCluster.SchemaRegistry.State;
using LogCluster.StateMachines;

namespace LogCluster.SchemaRegistry.Calls;

/// <summary>
/// The single-use context for evaluating a request against one registry snapshot: parameters, caller permissions and records to write.
/// </summary>
internal sealed class CallContext
{
    private const int SubjectLengthMax = 1_000;

    private readonly ReadOnlyMemory<byte> _bodyBytes;
    private readonly NameValueCollection _query;
    private readonly Access _access;
    private JsonElement? _body;
    private HashSet<(string Subject, int Version)>? _referenced;

    public CallContext(RegistryCall call, Access access, RegistryState state, ParsedSchemas parsed)
    {
        var parts = call.Target.Split('?', 2);
        (Method, Path) = (call.Method, PathOf(call));
        (_bodyBytes, _query, _access) = (call.Body, HttpUtility.ParseQueryString(parts is [_, var query] ? query : ""), access);
        (State, Parsed) = (state, parsed);
    }

    public required string ClusterId { get; init; }

    public string Method { get; }

    public string[] Path { get; }

    public RegistryState State { get; }

    public ParsedSchemas Parsed { get; }

    public WorkBudget WorkBudget { get; } = new();

    public List<StateRecord> Records { get; } = [];

    /// <summary>A description of the change for the audit log.</summary>
    public string Change { get; private set; } = "";

    public bool WithDeleted => Flag("deleted") || Flag("deletedOnly");

    public JsonElement Body => _body ??= ReadBody();

    /// <summary>Returns the unescaped path segments of a request, without the default context.</summary>
    public static string[] PathOf(RegistryCall call)
    {
        var path = Array.ConvertAll(call.Target.Split('?', 2)[0].Split('/', StringSplitOptions.RemoveEmptyEntries), Uri.UnescapeDataString);
        return path is ["contexts", "." or ":.:", _, ..] ? path[2..] : path;
    }

    public static RejectedCallException Unsupported(string feature) =>
        new(RegistryError.NotPermitted, $"This registry does not support {feature}.");

    public static RejectedCallException NoSubject(string subject) => new(RegistryError.SubjectNotFound, $"Subject '{subject}' not found.");

    /// <summary>Strips the default context prefix from a subject. Rejects any other context.</summary>
    public static string Unqualified(string subject) =>
        (subject is [':', '.' or '*', ':', .. var rest] ? rest : subject) is not [':', '.' or '*', ..] and var plain
            ? plain
            : throw Unsupported("non-default contexts");

    public string? Query(string name) => QueryAll(name).LastOrDefault();

    public string[] QueryAll(string name) => _query.GetValues(name) ?? [];

    public bool Flag(string name) => bool.TryParse(Query(name), out var isOn) && isOn;

    /// <summary>Returns the page of items selected by the <c>offset</c> and <c>limit</c> query parameters.</summary>
    public JsonArray Page<T>(IEnumerable<T> items, Func<T, JsonNode> show)
    {
        return new([.. items.Skip(Number("offset") ?? 0).Take(Number("limit") ?? int.MaxValue).Select(show)]);

        int? Number(string name) =>
            int.TryParse(Query(name), NumberStyles.None, CultureInfo.InvariantCulture, out var number) ? number : null;
    }

    public bool Sees(string subject) => May(AclOperation.Describe, subject);

    /// <summary>
    /// Returns whether a version is visible to the caller only through direct or transitive references from a readable schema.
    /// </summary>
    public bool SeesOnlyByReference(string subject, int version) =>
        !Sees(subject) && (_referenced ??= FindReferenced()).Contains((subject, version));

    /// <summary>Validates and returns a subject name. Throws unless the caller has this permission on the subject's topic.</summary>
    public string Subject(string given, AclOperation operation)
    {
        var subject = Unqualified(given);
        if (subject.Length is 0 or > SubjectLengthMax || subject.Any(char.IsControl))
            throw new RejectedCallException(RegistryError.InvalidSubject, $"The specified subject '{Excerpt.Of(subject)}' is not valid.");
        Require(operation, Resource.Topic(SubjectNames.TopicOf(subject)));
        return subject;
    }

    /// <summary>
    /// Validates and authorizes a subject, and resolves an alias. The caller also needs the permission on the alias target.
    /// </summary>
    public string Target(string given, AclOperation operation = AclOperation.Describe) =>
        Subject(given, operation) is var subject && State.AliasOf(subject) is { } target ? Subject(target, operation) : subject;

    public void Require(AclOperation operation, Resource resource)
    {
        if (_access.Check(operation, resource) is not null)
            throw new RejectedCallException(
                RegistryError.Forbidden,
                $"This request requires permission to {AclWords.Of(operation)} {resource}."
            );
    }

    public void RequireWritable(string subject)
    {
        if (State.ModeOf(subject).StartsWith("READONLY", StringComparison.Ordinal))
            throw new RejectedCallException(
                RegistryError.NotPermitted,
                $"{(subject.Length == 0 ? "The registry" : $"Subject {subject}")} is in read-only mode."
            );
    }

    public List<SubjectVersion> VersionsOf(string subject, bool withDeleted) =>
        State.VersionsOf(subject, withDeleted) is [_, ..] versions ? versions : throw NoSubject(subject);

    public SubjectVersion VersionOf(string subject, string version, bool withDeleted)
    {
        if (version is "latest" or "-1")
            return VersionsOf(subject, withDeleted)[^1];
        if (!int.TryParse(version, CultureInfo.InvariantCulture, out var number) || number < 1)
            throw new RejectedCallException(
                RegistryError.InvalidVersion,
                $"The version '{Excerpt.Of(version)}' is neither a positive number nor \"latest\"."
            );
        return VersionsOf(subject, withDeleted).Find(one => one.Version == number)
            ?? throw new RejectedCallException(RegistryError.VersionNotFound, $"Version {number} not found.");
    }

    public Schema Parse(StoredSchema stored) => Parsed.Of(stored, State, WorkBudget);

    /// <summary>Adds a record that grows the state. Throws if the registry's memory or the caller's share is exhausted.</summary>
    public void Add(string change, StateRecord record)
    {
        if (State.SizeBytes + StateBuilder.MemoryOf(record.Value!.Value.Length) > Parsed.StateBytesMax)
            throw new RejectedCallException(
                RegistryError.NotPermitted,
                "The schema memory limit is reached. Permanently delete some schemas, or give the nodes more memory."
            );
        if (HasUsedItsShare())
            throw new RejectedCallException(
                RegistryError.NotPermitted,
                "This user's subjects use more memory than is left for other users. Permanently delete some subjects."
            );
        Write(change, [record]);
    }

    public void Write(string change, IEnumerable<StateRecord> records)
    {
        Change = change;
        Records.AddRange(records);
    }

    /// <summary>
    /// Returns whether the caller has exhausted its memory share. Each tenant may use half of the memory that others leave free;
    /// administrators may use all of it.
    /// </summary>
    private bool HasUsedItsShare()
    {
        var freeBytes = Parsed.StateBytesMax - State.SizeBytes;
        if (State.SizeBytes <= freeBytes || _access.Allows(AclOperation.AlterConfigs, Resource.Cluster))
            return false;
        var ofVersions = State
            .Subjects.Where(one => May(AclOperation.Write, one.Key))
            .SelectMany(one => one.Value.Values)
            .Select(one => one.ValueBytes);
        var ofSettings = State
            .Settings.Where(one => May(AclOperation.AlterConfigs, one.Key.Subject))
            .Select(one => one.Value.Value.SizeBytes());
        return ofVersions.Concat(ofSettings).Sum(StateBuilder.MemoryOf) > freeBytes;
    }

    private HashSet<(string Subject, int Version)> FindReferenced()
    {
        var found = new HashSet<(string Subject, int Version)>();
        var open = new Stack<SubjectVersion>(State.AllVersions.Where(one => one.Schema.Source.References.Count > 0 && Sees(one.Subject)));
        while (open.TryPop(out var referrer))
        {
            foreach (var (_, subject, version) in referrer.Schema.Source.References)
            {
                if (State.Find(subject, version) is { } target && found.Add((subject, version)))
                    open.Push(target);
            }
        }

        return found;
    }

    private bool May(AclOperation operation, string subject) => _access.Allows(operation, Resource.Topic(SubjectNames.TopicOf(subject)));

    private JsonElement ReadBody()
    {
        try
        {
            // The parser leaves broken Unicode to whatever reads the string later.
            for (var reader = new Utf8JsonReader(_bodyBytes.Span); reader.Read(); )
            {
                if (reader.TokenType is JsonTokenType.String or JsonTokenType.PropertyName)
                    reader.GetString();
            }

            return JsonElement.Parse(_bodyBytes.Span) is { ValueKind: JsonValueKind.Object } json
                ? json
                : throw new JsonException("It is another value.");
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException)
        {
            throw new RejectedCallException(RegistryError.BadRequest, $"The body must be a JSON object. {e.Message}");
        }
    }
}

/// <summary>Rejects a request with an API error. Nothing is written.</summary>
internal sealed class RejectedCallException(RegistryError error, string message) : Exception(message)
{
    public RegistryReply Reply => RegistryReply.Failure(error, Message);
}
