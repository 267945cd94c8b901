using LogCluster.Admin.Connections;
using LogCluster.Admin.Registry;
using LogCluster.SchemaFormats;

namespace LogCluster.Admin.Operations;

/// <summary>Registers and deletes the versions of a subject, and sets compatibility levels.</summary>
public sealed class SchemaChange(AdminClient admin)
{
    /// <summary>Checks the syntax and compatibility of a schema. The preview is null if there are conflicts.</summary>
    public async Task<(List<string> Conflicts, Difference? Change)> PlanRegistrationAsync(string subject, SchemaSource source)
    {
        if (await admin.Registry.CheckAsync(subject, source) is [_, ..] conflicts)
            return (conflicts, null);
        var current = await admin.Registry.FindAsync(subject) is { } latest ? $"version {latest.Version}" : null;
        return ([], new(subject, current, current is null ? "a new subject" : "a new version, unless this schema is already registered"));
    }

    public Task<SchemaVersion> RegisterAsync(string subject, SchemaSource source) => admin.Registry.RegisterAsync(subject, source);

    /// <summary>Plans setting the compatibility level of a subject, or the global default for null.</summary>
    public async Task<ChangePlan> PlanLevelAsync(string? subject, string level) =>
        new([new("Compatibility level", await admin.Registry.LevelAsync(subject), level)], () =>
            admin.Registry.SetLevelAsync(subject, level)
        );

    /// <summary>Plans deleting one version, or the whole subject for null. Returns the plan with the affected versions.</summary>
    public async Task<(List<int> Versions, ChangePlan Plan)> PlanDeletionAsync(string subject, int? version, bool isPermanent)
    {
        var numbers = (await admin.Registry.VersionsAsync(subject, isPermanent)).FindAll(number => (version ?? number) == number);
        if (numbers is [])
            throw new AdminException($"{subject} has no version {version}.");
        var changes = numbers.ConvertAll(number => new Difference(subject, $"version {number}", After: null));
        return (
            numbers,
            new(changes, () => admin.Registry.DeleteAsync(subject, version, isPermanent))
            {
                Warnings = isPermanent ? [] : [new PlanWarning.SchemasRejected()],
            }
        );
    }
}
