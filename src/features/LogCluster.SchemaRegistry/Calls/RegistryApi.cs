using System.Text;
using System.Text.Json.Nodes;
using LogCluster.Rules;
using LogCluster.SchemaFormats;
using LogCluster.SchemaFormats.Common;
using LogCluster.SchemaRegistry.State;

namespace LogCluster.SchemaRegistry.Calls;

/// <summary>
/// Routes and evaluates requests of Confluent's REST API. It writes nothing: a response is valid once its records are committed.
/// </summary>
internal static class RegistryApi
{
    private static string? Version => typeof(RegistryApi).Assembly.GetName().Version?.ToString(fieldCount: 3);

    /// <summary>Returns whether a successful response stays valid, so that a stale cache may serve the request.</summary>
    public static bool IsLasting(CallContext call) => call is { Method: "GET", Path: ["schemas", "ids" or "guids", _] };

    /// <summary>Returns whether the request reads a single stored schema without parsing it.</summary>
    public static bool IsCheap(CallContext call) =>
        (IsLasting(call) || (call is { Method: "GET", Path: ["subjects", var subject, "versions", _] } && call.Sees(subject)))
        && call.Query("format") is null;

    public static RegistryReply Decide(CallContext call)
    {
        try
        {
            if (call.State.HasForeignFeatures)
                throw CallContext.Unsupported($"contexts and rules, which {RegistryCall.Topic} has. So it does not take that topic over");
            var reads = new SchemaReads(call);
            return (call.Method, call.Path) switch
            {
                ("GET", ["schemas", "ids", var id, "schema"]) => Bare(reads.ById("ids", id)),
                ("GET", ["subjects", var subject, "versions", var version, "schema"]) => Bare(reads.Version(subject, version)),
                _ => RegistryReply.Of(Route(call, reads)),
            };
        }
        catch (RejectedCallException e)
        {
            return e.Reply;
        }
        catch (SchemaException e)
        {
            return RegistryReply.Failure(RegistryError.InvalidSchema, $"Invalid schema. {e.Message}");
        }
    }

    private static RegistryReply Bare(JsonObject found) => new(200, Encoding.UTF8.GetBytes((string)found["schema"]!));

    private static JsonObject ScopeOf(string clusterId) =>
        new()
        {
            ["scope"] = new JsonObject
            {
                ["path"] = new JsonArray(),
                ["clusters"] = new JsonObject { ["kafka-cluster"] = clusterId, ["schema-registry-cluster"] = "schema-registry" },
            },
            ["id"] = "",
        };

    private static JsonNode Route(CallContext call, SchemaReads reads) =>
        (call.Method, call.Path) switch
        {
            ("GET" or "POST", []) => new JsonObject(),
            ("GET", ["v1", "metadata", "id"]) => ScopeOf(call.ClusterId),
            ("GET", ["v1", "metadata", "version"]) => new JsonObject { ["version"] = Version, ["commitId"] = "unknown" },
            ("GET", ["contexts"]) => new JsonArray((JsonNode)"."),
            ("GET", ["schemas"]) => reads.Schemas(),
            ("GET", ["schemas", "types"]) => new JsonArray(SchemaSource.JsonFormat, SchemaSource.ProtobufFormat, SchemaSource.AvroFormat),
            ("GET", ["schemas", ("ids" or "guids") and var kind, var id]) => reads.ById(kind, id),
            ("GET", ["schemas", "ids", var id, "subjects"]) => reads.SubjectsOf(id),
            ("GET", ["schemas", "ids", var id, "versions"]) => reads.VersionsOf(id),
            ("GET", ["schemas", "guids", var guid, "ids"]) => reads.IdsOf(guid),
            ("GET", ["subjects"]) => reads.Subjects(),
            ("GET", ["subjects", var subject, "metadata"]) => reads.WithMetadata(subject),
            ("GET", ["subjects", var subject, "versions"]) => reads.Versions(subject),
            ("GET", ["subjects", var subject, "versions", var version]) => reads.Version(subject, version),
            ("GET", ["subjects", var subject, "versions", var version, "referencedby"]) => reads.Referrers(subject, version),
            ("POST", ["subjects", var subject]) => reads.Show(new Registration(call, call.Target(subject)).LookUp()),
            ("POST", ["subjects", var subject, "versions"]) => reads.Show(new Registration(call, call.Target(subject)).Register(subject)),
            ("POST", ["compatibility", "subjects", var subject, "versions", .. { Length: < 2 } version]) => new Registration(
                call,
                call.Target(subject)
            ).Test(version.FirstOrDefault()),
            ("DELETE", ["subjects", var subject]) => new Deletion(call, subject).OfSubject(),
            ("DELETE", ["subjects", var subject, "versions", var version]) => new Deletion(call, subject).OfVersion(version),
            ("GET" or "PUT" or "DELETE", ["config", .. { Length: < 2 } subject]) => new SettingCalls(
                call,
                RegistryRecords.Config,
                subject.FirstOrDefault()
            ).Serve(),
            ("GET" or "PUT" or "DELETE", ["mode", .. { Length: < 2 } subject]) => new SettingCalls(
                call,
                RegistryRecords.Mode,
                subject.FirstOrDefault()
            ).Serve(),
            (_, ["contexts", ..]) => throw CallContext.Unsupported("non-default contexts"),
            (_, ["exporters", ..]) => throw CallContext.Unsupported("exporters"),
            (_, ["dek-registry", ..]) => throw CallContext.Unsupported("field-level encryption"),
            _ => throw new RejectedCallException(RegistryError.NotFound, "HTTP 404 Not Found"),
        };
}
