using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Rules;
using LogCluster.SchemaFormats;
using LogCluster.SchemaFormats.Common;
using LogCluster.SchemaRegistry.State;

namespace LogCluster.SchemaRegistry.Calls;

/// <summary>Handles <c>/config</c> and <c>/mode</c> requests, for one subject or the whole registry.</summary>
internal sealed class SettingCalls(CallContext call, string type, string? given)
{
    private static readonly string[] Levels =
    [
        "NONE",
        "BACKWARD",
        "BACKWARD_TRANSITIVE",
        "FORWARD",
        "FORWARD_TRANSITIVE",
        "FULL",
        "FULL_TRANSITIVE",
    ];
    private static readonly string[] Modes = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];

    private readonly string _subject = given is null or ":.:"
        ? ""
        : call.Subject(given, call.Method == "GET" ? AclOperation.Describe : AclOperation.AlterConfigs);

    private bool IsMode => type == RegistryRecords.Mode;

    private StoredSetting? Stored => call.State.Settings.GetValueOrDefault((type, _subject));

    private string Name => $"the {type.ToLowerInvariant()} of {(_subject.Length == 0 ? "the registry" : $"subject/{_subject}")}";

    public JsonObject Serve()
    {
        var isMissing = Stored is null && _subject.Length > 0;
        if (call.Method == "GET")
            return !isMissing || call.Flag("defaultToGlobal")
                ? Show()
                : throw new RejectedCallException(
                    IsMode ? RegistryError.SubjectWithoutMode : RegistryError.SubjectWithoutConfig,
                    $"Subject '{_subject}' does not have subject-level {(IsMode ? "mode" : "compatibility")} configured"
                );
        if (_subject.Length == 0)
            call.Require(AclOperation.AlterConfigs, Resource.Cluster);
        if (!IsMode)
            call.RequireWritable(_subject);
        if (call.Method == "PUT")
            return Put(IsMode ? ModeChange() : ConfigChange());
        if (isMissing)
            throw CallContext.NoSubject(_subject);
        call.Write($"deleted {Name}, which was {Show().ToJsonString()}", RegistryRecords.Tombstones(Stored?.Keys));
        return Show();
    }

    private static string OneOf(string[] choices, JsonElement? value, RegistryError error, string kind) =>
        Array.Find(choices, choice => choice.Equals(value?.AsText(), StringComparison.OrdinalIgnoreCase))
        ?? throw new RejectedCallException(error, $"Invalid {kind}. Valid values are {string.Join(", ", choices)}.");

    private JsonObject Show()
    {
        if (IsMode)
            return new() { ["mode"] = call.State.ModeOf(_subject) };
        var json = new JsonObject { ["compatibilityLevel"] = call.State.LevelOf(_subject) };
        if (call.State.Normalizes(_subject) || call.State.SettingOf(type, _subject, "normalize") is not null)
            json["normalize"] = call.State.Normalizes(_subject);
        if (!call.State.ValidatesNew(_subject))
            json["validateNewSchemas"] = false;
        if (call.State.AliasOf(_subject) is { } alias)
            json["alias"] = alias;
        return json;
    }

    private JsonObject Put(JsonObject change)
    {
        var value = Stored is { } stored
            ? JsonObject.Create(stored.Value)!
            : new() { ["subject"] = _subject.Length == 0 ? null : _subject };
        foreach (var (name, member) in change)
            value[name == "compatibility" ? "compatibilityLevel" : name] = member?.DeepClone();
        var (text, record) = (
            $"set {Name} to {change.ToJsonString()}, which was {Show().ToJsonString()}",
            RegistryRecords.Of(type, _subject, value)
        );
        // A full registry must still be able to leave a mode that forbids deletes.
        if (Stored is null)
            call.Add(text, record);
        else
            call.Write(text, [record]);
        return change;
    }

    private JsonObject ModeChange()
    {
        var mode = OneOf(Modes, call.Body.Find("mode"), RegistryError.InvalidMode, "mode");
        var versions = _subject.Length == 0 ? call.State.AllVersions : call.State.VersionsOf(_subject);
        if (mode == "IMPORT" && call.State.ModeOf(_subject) != mode && !call.Flag("force") && versions.Any(one => !one.IsDeleted))
            throw new RejectedCallException(
                RegistryError.NotPermitted,
                "Cannot import since found existing subjects. Set force=true to import beside them."
            );
        return new() { ["mode"] = mode };
    }

    private JsonObject ConfigChange()
    {
        var change = new JsonObject();
        foreach (var (name, value) in call.Body.Members().Where(member => SchemaSource.HasContent(member.Value)))
        {
            if (name is "compatibility" or "compatibilityLevel")
                change["compatibility"] = OneOf(Levels, value, RegistryError.InvalidLevel, "compatibility level");
            else if (name is "normalize" or "validateNewSchemas")
                change[name] = value.ValueKind == JsonValueKind.True;
            else if (name == "alias")
                change[name] = value.AsText() is { Length: > 0 } target ? call.Subject(target, AclOperation.Describe) : null;
            else if (value.ValueKind != JsonValueKind.False && value.AsText() is not "")
                throw CallContext.Unsupported($"the setting {Excerpt.Of(name)}");
        }

        return change;
    }
}
