using System.Xml.Linq;

namespace LogCluster.Architecture.Tests;

/// <summary>The layers of ARCHITECTURE.md, checked against project files and code.</summary>
public sealed class LayeringTests
{
    /// <summary>The projects that each project may reference directly; their references come with them.</summary>
    private static readonly SortedDictionary<string, string[]> Allowed = new(StringComparer.Ordinal)
    {
        ["Core"] = [],
        ["Records"] = ["Core"],
        ["Storage"] = ["Records", "Core"],
        ["Replication"] = ["Storage", "Records", "Core"],
        ["StateMachines"] = ["Replication", "Storage", "Records", "Core"],
        ["Protocol.Generator"] = [],
        ["Rules"] = ["Core"],
        ["Protocol"] = ["Rules", "Protocol.Generator"],
        ["Metadata"] = ["StateMachines", "Replication", "Storage", "Records", "Core", "Protocol", "Protocol.Generator"],
        ["Coordinators"] = ["Metadata", "StateMachines", "Replication", "Storage", "Records", "Core", "Protocol"],
        ["Networking"] = ["Protocol", "Core"],
        ["Security"] = ["Networking", "Protocol", "Core"],
        ["Node"] = ["Coordinators", "Metadata", "Security", "Networking"],
        ["DeliveryEngine"] = ["Node"],
        ["KafkaApi"] = ["DeliveryEngine"],
        ["QueueService"] = ["DeliveryEngine", "Protocol.Generator"],
        ["Amqp"] = ["QueueService"],
        ["Amqp10"] = ["QueueService"],
        ["RocketMq"] = ["DeliveryEngine", "Protocol.Generator"],
        ["RocketMq.Grpc"] = ["RocketMq", "Http"],
        ["Tiering"] = ["Node"],
        ["SchemaFormats"] = ["Rules"],
        ["SchemaRegistry"] = ["Node", "SchemaFormats"],
        ["CloudStores"] = ["Storage"],
        ["Backup.Format"] = ["Storage", "Protocol"],
        ["Backup"] = ["Backup.Format", "SchemaRegistry", "QueueService"],
        ["Standby"] = ["Backup"],
        ["Broker"] = ["KafkaApi", "Amqp", "Amqp10", "RocketMq", "Tiering", "Backup", "Standby", "SchemaRegistry"],
        ["MultiCall"] = ["Server", "Cli"],
        ["Wording"] = ["Admin"],
        ["Http"] = ["Security"],
        ["WebConsole"] = ["Wording", "Http"],
        ["Server"] = ["Broker", "RocketMq.Grpc", "WebConsole", "CloudStores"],
        ["Testing"] = ["Broker", "Admin", "Http"],
        ["Aspire.Hosting"] = [],
        ["Admin"] = ["SchemaFormats", "Networking", "Records", "Protocol", "Core"],
        ["Cli"] =
        [
            "WebConsole",
            "Admin",
            "Backup.Format",
            "CloudStores",
            "Security",
            "Networking",
            "Storage",
            "Records",
            "Protocol",
            "Core",
        ],
    };

    /// <summary>
    /// Everything but the executables, the packages for users, the admin client, HTTP, cryptography and the compile-time generator.
    /// </summary>
    private static readonly string[] OutsideTheZone =
    [
        "MultiCall",
        "Wording",
        "Http",
        "RocketMq.Grpc",
        "WebConsole",
        "Testing",
        "Aspire.Hosting",
        "Server",
        "Cli",
        "Admin",
        "Security",
        "CloudStores",
        "Protocol",
        "Protocol.Generator",
    ];

    /// <summary>The folders under src, from the lowest layer to the highest.</summary>
    private static readonly List<string> Layers = ["foundations", "log", "node", "features", "programs"];

    public static TheoryData<string> Projects => [.. Repository.SourceProjects.Select(NameOf)];

    public static TheoryData<string> ProjectsWithAnOrder =>
        [.. Repository.SourceProjects.Select(NameOf).Where(project => ReadmeOf(project).Any(line => line.Contains("only those above it")))];

    [Fact]
    public void Every_project_has_a_layer() =>
        Assert.Equal(Allowed.Keys, Repository.SourceProjects.Select(NameOf).Order(StringComparer.Ordinal));

    [Theory]
    [MemberData(nameof(Projects))]
    public void References_point_downwards_only(string project) => Assert.Empty(ReferencesOf(project).Except(Allowed[project]));

    [Theory]
    [MemberData(nameof(Projects))]
    public void A_project_references_no_higher_layer(string project)
    {
        Assert.Contains(LayerOf(project), Layers);
        Assert.DoesNotContain(ReferencesOf(project), other => Layers.IndexOf(LayerOf(other)) > Layers.IndexOf(LayerOf(project)));
    }

    [Theory]
    [MemberData(nameof(Projects))]
    public void The_solution_and_the_diagram_show_a_project_in_its_layer(string project)
    {
        var solution = File.ReadAllLines(Path.Combine(Repository.Root, "LogCluster.sln"));
        string IdOf(string name) => solution.Single(line => line.Contains($"= \"{name}\",", StringComparison.Ordinal)).Split('"')[^2];
        Assert.Contains($"{IdOf($"LogCluster.{project}")} = {IdOf(LayerOf(project))}", solution.Select(line => line.Trim()));

        var labels = XDocument
            .Load(Path.Combine(Repository.Root, "docs/pictures/layers.svg"))
            .Root!.Elements()
            .Select(label => label.Value)
            .ToList();
        Assert.Equal(LayerOf(project), labels.Take(labels.IndexOf(project)).LastOrDefault(Layers.Contains));
    }

    [Theory]
    [MemberData(nameof(Projects))]
    public void Usings_stay_within_the_layers(string project)
    {
        var reachable = Reachable(project).Append(project).ToHashSet(StringComparer.Ordinal);
        foreach (var file in Repository.Code(DirectoryOf(project)))
        {
            var used = File.ReadLines(file)
                .Where(line => line.StartsWith("using LogCluster.", StringComparison.Ordinal))
                .Select(line => ProjectOf(line["using LogCluster.".Length..].TrimEnd(';')));
            Assert.All(used, other => Assert.True(reachable.Contains(other), $"{file} uses {other}"));
        }
    }

    [Theory]
    [MemberData(nameof(Projects))]
    public void Folders_of_a_project_do_not_reference_each_other_in_circles(string project)
    {
        var circle = new FolderReferences(DirectoryOf(project)).FindCircle();
        Assert.True(circle.Count == 0, string.Join('\n', circle));
    }

    /// <summary>The top files come last unless the table names them.</summary>
    [Theory]
    [MemberData(nameof(ProjectsWithAnOrder))]
    public void Folders_have_the_order_that_the_README_claims(string project)
    {
        var order = ReadmeOf(project)
            .SkipWhile(line => !line.StartsWith("| folder |", StringComparison.Ordinal))
            .Skip(2)
            .TakeWhile(line => line.StartsWith('|'))
            .SelectMany(row => row.Split('|')[1].Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries))
            .Select(cell => cell is "the top" or "(top)" ? FolderReferences.TopFiles : cell.Trim('`').TrimEnd('/'))
            .Union([FolderReferences.TopFiles])
            .ToList();
        var references = new FolderReferences(DirectoryOf(project), [.. order.Where(folder => folder.Contains('/'))]);
        Assert.Equal(order.Order(), references.Folders.Union([FolderReferences.TopFiles]).Order());
        Assert.True(!references.Against(order).Any(), string.Join('\n', references.Against(order)));
    }

    [Theory]
    [MemberData(nameof(Projects))]
    public void The_deterministic_zone_is_guarded(string project)
    {
        var guarded = Load(project).Descendants("DeterministicZone").Any(element => element.Value == "true");
        Assert.Equal(!OutsideTheZone.Contains(project), guarded);
    }

    [Theory]
    [MemberData(nameof(Projects))]
    public void Test_projects_do_not_reach_into_production(string project) =>
        Assert.DoesNotContain(Load(project).Descendants("ProjectReference"), reference =>
            reference.Attribute("Include")!.Value.Contains("tests/", StringComparison.Ordinal)
        );

    [Theory]
    [InlineData(@"\b(Console|TextWriter|Spectre|CommandLine|RowWriter|Shown)\b")]
    [InlineData(@"logctl|logcluster [a-z]|[ ""]--[a-z]")]
    [InlineData(@"\b(TcpNetwork|Dns|Stopwatch|TimeProvider\.System|UtcNow)\b|Task\.Delay\((?!.*[tT]ime\b)")]
    public void The_admin_library_knows_no_output_no_command_and_no_real_clock_or_network(string forbidden) =>
        Assert.All(Repository.Code("src/programs/LogCluster.Admin"), file => Assert.DoesNotMatch(forbidden, File.ReadAllText(file)));

    private static HashSet<string> Reachable(string project)
    {
        var found = new HashSet<string>(StringComparer.Ordinal);
        var waiting = new Queue<string>(ReferencesOf(project));
        while (waiting.TryDequeue(out var next))
        {
            if (!found.Add(next))
                continue;
            foreach (var further in ReferencesOf(next))
                waiting.Enqueue(further);
        }

        return found;
    }

    /// <summary>The longest project name that the namespace begins with.</summary>
    private static string ProjectOf(string usedNamespace) =>
        Allowed
            .Keys.Where(name => usedNamespace == name || usedNamespace.StartsWith(name + ".", StringComparison.Ordinal))
            .MaxBy(name => name.Length)
        ?? usedNamespace;

    private static IEnumerable<string> ReferencesOf(string project) =>
        Load(project).Descendants("ProjectReference").Select(reference => NameOf(reference.Attribute("Include")!.Value.Replace('\\', '/')));

    private static IEnumerable<string> ReadmeOf(string project) =>
        File.ReadLines(Path.Combine(Repository.Root, DirectoryOf(project), "README.md"));

    private static XDocument Load(string project) =>
        XDocument.Load(Path.Combine(Repository.Root, DirectoryOf(project), $"LogCluster.{project}.csproj"));

    /// <summary>Returns the project's directory, relative to the repository root.</summary>
    private static string DirectoryOf(string project) =>
        Repository.Relative(Path.GetDirectoryName(Repository.SourceProjects.Single(file => NameOf(file) == project))!);

    private static string LayerOf(string project) => DirectoryOf(project).Split('/')[1];

    private static string NameOf(string file) => Path.GetFileNameWithoutExtension(file)["LogCluster.".Length..];
}
