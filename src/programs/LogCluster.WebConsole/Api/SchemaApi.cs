using LogCluster.Admin;
using LogCluster.Admin.Registry;
using LogCluster.SchemaFormats;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Shows the subjects of the schema registry.</summary>
internal static class SchemaApi
{
    private const int ListedMax = 100;

    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/schemas", ListAsync).WithSummary("The first subjects whose names have this text, each with its latest version.");
        api.MapGet("/schema", ReadAsync).WithSummary("A version of a subject, how it differs from the one before, and its topics.");
    }

    private static Task<View<SubjectList>> ListAsync(Session session, string search = "") =>
        session.ViewAsync($"schemas {search}", async admin =>
        {
            try
            {
                var names = (await admin.Registry.SubjectsAsync()).FindAll(name =>
                    name.Contains(search, StringComparison.OrdinalIgnoreCase)
                );
                List<SubjectRow> rows = [];
                foreach (var name in names.Take(ListedMax))
                {
                    if (await admin.Registry.FindAsync(name) is { } latest)
                        rows.Add(new(name, latest.Version, latest.Id, latest.Source.Format));
                }

                return new SubjectList(HasRegistry: true, [.. rows], names.Count);
            }
            catch (RegistryException e) when (e.Status == 0)
            {
                return new SubjectList(HasRegistry: false, [], 0);
            }
        });

    private static Task<SubjectDetails> ReadAsync(Session session, string name, string version = RegistryClient.Latest) =>
        session.CallAsync(async admin =>
        {
            var (shown, numbers) = (await admin.Registry.ReadAsync(name, version), await admin.Registry.VersionsAsync(name));
            var before = numbers.FindLast(number => number < shown.Version) is > 0 and var former
                ? await admin.Registry.ReadAsync(name, $"{former}")
                : null;
            return new SubjectDetails(
                new(name, shown.Version, shown.Id, shown.Source.Format),
                await admin.Registry.LevelAsync(name),
                [.. numbers],
                SchemaText.Indented(shown.Source),
                before is null ? [] : [.. SchemaText.Difference(before.Source, shown.Source)],
                [.. shown.Source.References],
                await TopicsOfAsync(admin, name)
            );
        });

    private static async Task<string[]> TopicsOfAsync(AdminClient admin, string subject)
    {
        var topics = (await admin.Cluster.DescribeAsync(null)).Topics.Keys;
        var further = (await admin.Configs.ReadTopicsAsync(topics, "schema.validation.subjects"))
            .Where(one => SubjectNames.IsAmong(subject, one.Value))
            .Select(one => one.Topic);
        return [.. topics.Where(topic => topic == SubjectNames.TopicOf(subject)).Union(further, StringComparer.Ordinal)];
    }
}

public sealed record SubjectList(bool HasRegistry, SubjectRow[] Subjects, int Count);

public sealed record SubjectRow(string Name, int Version, int Id, string Type);

/// <summary>Each line of the difference begins with a plus, a minus or a space. The first version has none.</summary>
public sealed record SubjectDetails(
    SubjectRow Shown,
    string Level,
    int[] Versions,
    string Text,
    string[] Difference,
    SchemaReference[] References,
    string[] Topics
);
