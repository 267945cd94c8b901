using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Rules;
using LogCluster.SchemaFormats.Common;
using LogCluster.StateMachines;

namespace LogCluster.SchemaRegistry.State;

/// <summary>
/// Encodes <c>_schemas</c> records in Confluent's format. Key fields keep Confluent's order, because compaction compares bytes.
/// </summary>
internal static class RegistryRecords
{
    public const string Config = "CONFIG";
    public const string Mode = "MODE";

    /// <summary>
    /// The subject prefix of a NOOP record that retires an id, so that no other schema reuses it. Other registries skip NOOP records.
    /// </summary>
    public const string RetiredPrefix = "logcluster.retired.";

    public static StateRecord Register(string subject, int version, StoredSchema schema)
    {
        var value = schema.Source.AddTo(
            new()
            {
                ["subject"] = subject,
                ["version"] = version,
                ["id"] = schema.Id,
                ["guid"] = $"{schema.Guid}",
            }
        );
        value["deleted"] = false;
        return new(
            RegistryCall.BytesOf(
                new JsonObject
                {
                    ["keytype"] = "SCHEMA",
                    ["subject"] = subject,
                    ["version"] = version,
                    ["magic"] = 1,
                }
            ),
            RegistryCall.BytesOf(value)
        );
    }

    public static string UnknownFieldsOf(JsonElement value) =>
        string.Join(
            ',',
            value
                .EnumerateObject()
                .Where(field =>
                    field.Name is not ("subject" or "version" or "id" or "guid" or "schemaType" or "references" or "schema" or "deleted")
                )
        );

    public static StateRecord SoftDelete(SubjectVersion version)
    {
        var value = JsonNode.Parse(Register(version.Subject, version.Version, version.Schema).Value!.Value.Span)!;
        foreach (var (name, member) in JsonElement.Parse($"{{{version.UnknownFields}}}").Members())
            value[name] = JsonNode.Parse(member.GetRawText());
        value["deleted"] = true;
        return new(version.Keys[^1], RegistryCall.BytesOf(value));
    }

    public static StateRecord SoftDeleteUpTo(SubjectVersion last) =>
        Of("DELETE_SUBJECT", last.Subject, new() { ["subject"] = last.Subject, ["version"] = last.Version });

    public static StateRecord Retire(StoredSchema schema) =>
        Of("NOOP", $"{RetiredPrefix}{schema.Id}", new() { ["id"] = schema.Id, ["digest"] = $"{schema.Digest}" });

    public static IEnumerable<StateRecord> Tombstones(byte[][]? keys) => keys?.Select(key => new StateRecord(key, Value: null)) ?? [];

    public static StateRecord Of(string type, string subject, JsonObject value) =>
        new(
            RegistryCall.BytesOf(
                new JsonObject
                {
                    ["keytype"] = type,
                    ["subject"] = subject.Length == 0 ? null : subject,
                    ["magic"] = 0,
                }
            ),
            RegistryCall.BytesOf(value)
        );
}
