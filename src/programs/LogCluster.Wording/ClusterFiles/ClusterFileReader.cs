using System.Text.Json.Nodes;
using LogCluster.Admin.Connections;
using LogCluster.Admin.DesiredState;
using LogCluster.Core.Security;

namespace LogCluster.Wording.ClusterFiles;

/// <summary>
/// Parses a cluster file into a <see cref="ClusterState"/>. An invalid file causes an <see cref="AdminException"/> that names the file, the
/// line and the field.
/// </summary>
public static class ClusterFileReader
{
    /// <summary>The JSON Schema of the file, for editors.</summary>
    public static string JsonSchema
    {
        get
        {
            var schema = ClusterSchema.Root.ToSchema();
            schema.Insert(0, "$schema", "http://json-schema.org/draft-07/schema#");
            schema.Insert(1, "title", "LogCluster cluster file");
            return JsonSyntax.Write(schema);
        }
    }

    /// <summary>Parses a file with sections.</summary>
    /// <param name="name">The file name. One that ends in <c>.json</c> selects JSON with comments, and any other YAML.</param>
    public static ClusterState Parse(string text, string name)
    {
        var isJson = name.EndsWith(".json", StringComparison.OrdinalIgnoreCase);
        var root = isJson ? JsonSyntax.Read(text, name) : YamlSyntax.Read(text, name);
        var place = new FilePlace(name, root.Line, "$");
        if (root is not FileNode.Mapping)
            throw place.Error($"The file must contain at least one of the sections {string.Join(", ", StateExport.Sections)}.");
        var file = ClusterSchema.Root.Read(root, place);
        return new()
        {
            Topics = EntriesOf(file["topics"])?.ConvertAll(TopicOf),
            Groups = EntriesOf(file["groups"])?.ConvertAll(group => new WantedGroup($"{group["name"]}", ConfigOf(group))),
            Users = EntriesOf(file["users"])?.ConvertAll(UserOf),
            Quotas = EntriesOf(file["quotas"])?.ConvertAll(QuotaOf),
            Amqp = AmqpSection
                .All.Where(section => file[section.Id] is not null)
                .ToDictionary(
                    section => section,
                    section => EntriesOf(file[section.Id])!.ConvertAll(entry => ClusterSchema.ToDefinition(section, entry))
                ),
        };
    }

    /// <summary>Parses a JSON list of topics, in which an entry with <c>group</c> instead of <c>name</c> configures a group.</summary>
    public static ClusterState ParseTopicList(string text, string name)
    {
        var byKind = ReadList(ClusterSchema.TopicsAndGroups, text, name).ToLookup(entry => entry.ContainsKey("group"));
        return new()
        {
            Topics = [.. byKind[false].Select(TopicOf)],
            Groups = [.. byKind[true].Select(group => new WantedGroup($"{group["group"]}", ConfigOf(group)))],
        };
    }

    /// <summary>Parses a JSON list of users.</summary>
    public static ClusterState ParseUserList(string text, string name) =>
        new() { Users = ReadList(ClusterSchema.Users, text, name).ConvertAll(UserOf) };

    private static List<JsonObject> ReadList(Shape.List shape, string text, string name)
    {
        var root = JsonSyntax.Read(text, name);
        return EntriesOf(shape.Read(root, new(name, root.Line, "$")))!;
    }

    private static List<JsonObject>? EntriesOf(JsonNode? list) => list?.AsArray().Cast<JsonObject>().ToList();

    private static SortedDictionary<string, T> MapOf<T>(JsonNode? map) =>
        new(map!.AsObject().ToDictionary(one => one.Key, one => one.Value!.GetValue<T>(), StringComparer.Ordinal), StringComparer.Ordinal);

    private static SortedDictionary<string, string> ConfigOf(JsonObject entry) => MapOf<string>(entry["config"]);

    private static WantedTopic TopicOf(JsonObject topic) =>
        new($"{topic["name"]}", (int?)(long?)topic["partitions"], (short?)(long?)topic["replicas"], ConfigOf(topic));

    private static WantedQuota QuotaOf(JsonObject quota) => new(ClusterSchema.EntityOf(quota), MapOf<double>(quota["limits"]));

    private static WantedUser UserOf(JsonObject user)
    {
        var principal = new Principal($"{user["type"]}", $"{user["name"]}");
        SecretReference? password =
            (string?)user["passwordFile"] is { } path ? new SecretReference.InFile(path)
            : (string?)user["passwordEnv"] is { } variable ? new SecretReference.InVariable(variable)
            : null;
        var acls =
            from acl in EntriesOf(user["acls"])!
            let target = ClusterSchema.ResourceOf(acl)
            from word in acl["operations"]!.AsArray()
            select new Acl(
                target.Resource.Type,
                target.Resource.Name,
                target.Pattern,
                $"{principal}",
                $"{acl["host"]}",
                AclText.Parse<AclOperation>($"{word}", "operation"),
                (bool)acl["deny"]! ? PermissionType.Deny : PermissionType.Allow
            );
        return new(principal, password, [.. acls]);
    }
}
