using LogCluster.Admin;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Registry;
using LogCluster.SchemaFormats;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Shows the subjects of the schema registry, and registers schemas.</summary>
internal static class SchemaApi
{
    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/schemas", ListAsync)
            .WithSummary("Lists 50 subjects a page, from page 0, with their latest versions. Sorts by name or -name.");
        api.MapGet("/schema", ReadAsync).WithSummary("A version of a subject, how it differs from the one before, and its topics.");
        api.MapPost("/schema/preview", PlanAsync).AsPreview("Checks the syntax and compatibility of a schema.");
        api.MapPost("/schema", RegisterAsync).WithSummary("Registers a schema under a subject, unless it is already registered.");
    }

    private static Task<View<SubjectList>> ListAsync(Session session, string search = "", string sort = "name", int page = 0) =>
        session.ViewAsync($"schemas {page} {sort.Length} {sort} {search}", async admin =>
        {
            if (sort is not ("name" or "-name"))
                throw Input.BadRequest($"Subjects cannot be sorted by {sort}.");
            try
            {
                var names = (await admin.Registry.SubjectsAsync()).FindAll(name => Input.Matches(name, search));
                if (sort == "-name")
                    names.Reverse();
                List<SubjectRow> rows = [];
                foreach (var name in Input.Page(names, page))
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

    private static Task<Preview> PlanAsync(Session session, string name, NewSchema body) =>
        session.CallAsync(async admin =>
        {
            var (conflicts, change) = await new SchemaChange(admin).PlanRegistrationAsync(name, body.ToSource());
            return new Preview([.. conflicts], IsReady: change is not null, Moves: [], Changes: change is null ? null : [change]);
        });

    private static Task<Outcome> RegisterAsync(Session session, string name, NewSchema body) =>
        session.ChangeAsync(async admin =>
        {
            var registered = await new SchemaChange(admin).RegisterAsync(name, body.ToSource());
            return $"The schema is version {registered.Version} of {name}, with id {registered.Id}.";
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

/// <summary>A schema to register. The type is AVRO, PROTOBUF or JSON.</summary>
public sealed record NewSchema(string Type, string Text, SchemaReference[]? References = null)
{
    internal SchemaSource ToSource() =>
        Array.Exists(References ?? [], reference => reference is null)
            ? throw Input.BadRequest("A reference cannot be null.")
            : new(Type, Text, References ?? []);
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
