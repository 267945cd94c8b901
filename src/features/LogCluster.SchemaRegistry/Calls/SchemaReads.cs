using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Core;
using LogCluster.Rules;
using LogCluster.SchemaFormats;
using LogCluster.SchemaFormats.Common;
using LogCluster.SchemaFormats.Protobuf;
using LogCluster.SchemaRegistry.State;

namespace LogCluster.SchemaRegistry.Calls;

/// <summary>
/// Handles schema read requests. Subjects that the caller may not describe are omitted from lists, and their ids appear unused.
/// </summary>
internal sealed class SchemaReads(CallContext call)
{
    /// <summary>The maximum total size in bytes of the schema records in one list, which bounds response memory.</summary>
    private const int ListedLengthMax = 8 << 20;

    private IEnumerable<string> VisibleSubjects
    {
        get
        {
            var prefix = CallContext.Unqualified(call.Query("subjectPrefix") ?? "");
            return call.State.Subjects.Keys.Where(subject => subject.StartsWith(prefix, StringComparison.Ordinal) && call.Sees(subject));
        }
    }

    public JsonObject Show(SubjectVersion version)
    {
        var json = Show(
            version.Schema,
            new()
            {
                ["subject"] = version.Subject,
                ["version"] = version.Version,
                ["id"] = version.Schema.Id,
            }
        );
        if (version.IsDeleted)
            json["deleted"] = true;
        return json;
    }

    public JsonObject ById(string kind, string id) => Show(UsersOf(kind, id).First().Schema, []);

    public JsonArray IdsOf(string guid) =>
        call.Page(
            (Guid.TryParse(guid, out var parsed) ? call.State.UsersOf(new(0, parsed)) : [])
                .Where(user => call.Sees(user.Subject))
                .Select(user => user.Schema.Id)
                .Distinct(),
            id => new JsonObject { ["context"] = ".", ["id"] = id }
        );

    public JsonArray SubjectsOf(string id) =>
        call.Page(UsersOf("ids", id).Where(IsListed).Select(user => user.Subject).Distinct(StringComparer.Ordinal), subject => subject);

    public JsonArray VersionsOf(string id) =>
        call.Page(UsersOf("ids", id).Where(IsListed), user => new JsonObject { ["subject"] = user.Subject, ["version"] = user.Version });

    public JsonArray Subjects() =>
        call.Page(
            VisibleSubjects.Where(subject => call.State.VersionsOf(subject) is [] ? call.WithDeleted : !call.Flag("deletedOnly")),
            subject => subject
        );

    public JsonArray Versions(string subject) =>
        call.Page(call.VersionsOf(call.Target(subject), call.WithDeleted).Where(IsListed), version => version.Version);

    public JsonObject Version(string subject, string version)
    {
        var name = CallContext.Unqualified(subject);
        return int.TryParse(version, CultureInfo.InvariantCulture, out var number) && call.SeesOnlyByReference(name, number)
            ? Show(call.State.Find(name, number)!)
            : Show(call.VersionOf(call.Target(subject), version, call.WithDeleted));
    }

    public JsonArray Schemas()
    {
        var (count, length) = (call.Flag("latestOnly") ? 1 : int.MaxValue, 0L);
        var aliases = (call.Flag("aliases") ? call.State.Settings.Keys : [])
            .Where(key => key.Type == RegistryRecords.Config && call.Sees(key.Subject))
            .Select(key => key.Subject)
            .Order(StringComparer.Ordinal)
            .ToLookup(call.State.AliasOf, StringComparer.Ordinal);
        return call.Page(VisibleSubjects.SelectMany(subject => call.State.VersionsOf(subject, call.WithDeleted).TakeLast(count)), version =>
        {
            var json = Show(version);
            if (aliases.Contains(version.Subject))
                json["aliases"] = new JsonArray([.. aliases[version.Subject].Select(alias => (JsonNode)alias)]);
            length += Math.Max(version.ValueBytes, ((string)json["schema"]!).Length) + aliases[version.Subject].Sum(alias => alias.Length);
            return length <= ListedLengthMax
                ? json
                : throw new RejectedCallException(
                    RegistryError.NotPermitted,
                    "The list is too long. Use subjectPrefix, or offset and limit."
                );
        });
    }

    public JsonArray Referrers(string subject, string version)
    {
        var target = call.VersionOf(call.Target(subject), version, withDeleted: true);
        return call.Page(
            call.State.ReferrersOf(target.Subject, target.Version)
                .Where(one => !one.IsDeleted && call.Sees(one.Subject))
                .Select(one => one.Schema.Id)
                .Distinct()
                .Order(),
            id => id
        );
    }

    public JsonObject WithMetadata(string subject) =>
        Show(
            call.VersionsOf(call.Target(subject), call.WithDeleted)
                .FindLast(version =>
                {
                    var properties = JsonElement.Parse(version.Schema.Source.Metadata ?? "{}").Find("properties");
                    return call.QueryAll("key")
                        .Zip(call.QueryAll("value"))
                        .All(wanted => properties?.Find(wanted.First)?.AsText() == wanted.Second);
                })
                ?? throw new RejectedCallException(RegistryError.SchemaNotFound, "Schema not found")
        );

    private bool IsListed(SubjectVersion version) => version.IsDeleted ? call.WithDeleted : !call.Flag("deletedOnly");

    private JsonObject Show(StoredSchema schema, JsonObject json)
    {
        json["guid"] = $"{schema.Guid}";
        schema.Source.AddTo(json);
        if (call.Query("format") == "serialized" && schema.Source.Format == SchemaSource.ProtobufFormat)
            json["schema"] = ((ProtobufSchema)call.Parse(schema)).Serialized;
        if (call.Query("format") == "resolved" && schema.Source.References.Count > 0 && call.Parse(schema).ResolvedText is { } resolved)
            json["schema"] = resolved;
        return json;
    }

    private IEnumerable<SubjectVersion> UsersOf(string kind, string id)
    {
        // The same id means another schema in another context.
        _ = CallContext.Unqualified(call.Query("subject") ?? "");
        var users =
            kind == "guids" && Guid.TryParse(id, out var guid) ? call.State.UsersOf(new(0, guid))
            : kind == "ids" && int.TryParse(id, CultureInfo.InvariantCulture, out var number) ? call.State.UsersOf(new(number))
            : [];
        users = users.Where(user => call.Sees(user.Subject));
        return users.Any() ? users : throw new RejectedCallException(RegistryError.SchemaNotFound, $"Schema {Excerpt.Of(id)} not found");
    }
}
