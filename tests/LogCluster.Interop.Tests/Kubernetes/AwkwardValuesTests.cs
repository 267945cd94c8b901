namespace LogCluster.Interop.Kubernetes;

/// <summary>The chart with names that are long or look like something else, and with numbers that helm rounds.</summary>
public sealed class AwkwardValuesTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("logcluster-awkward-");

    public void Dispose() => _folder.Delete(recursive: true);

    [HelmTheory]
    [InlineData("4711", RenderingTests.Everything, "persistence.storageClass=@,users[0].secret=@,topologySpread.key=@")]
    [InlineData("1e3", RenderingTests.Stopped, "priorityClassName=@,image.pullSecrets[0]=@,serviceAccount.name=@,shellImage=@")]
    [InlineData("off", RenderingTests.Everything, "listeners[0].name=@")]
    [InlineData("no", RenderingTests.Everything, "listeners[1].name=@")]
    [InlineData("007", "replicas=1,stopped=true,shellImage=busybox,security.betweenNodes=tls", "persistence.existingClaim=@,tls.secret=@")]
    [InlineData("4711", ChartTests.Secured + ",hooks=true", "users[0].name=@")]
    public async Task A_name_that_looks_like_a_number_or_a_boolean_stays_a_string(string name, string values, string names)
    {
        var named = names.Replace("@", name, StringComparison.Ordinal);
        var manifest = await Helm.Run("template", name, Helm.Chart, "--namespace", name, "--set", values, "--set-string", named)
            .OutputAsync();
        Assert.DoesNotMatch($@"(?m)[:-] {name}($|[,}}\]])", manifest);
        var labels = manifest.Split('\n').Where(line => line.Contains("/instance:", StringComparison.Ordinal)).ToList();
        Assert.NotEmpty(labels);
        Assert.All(labels, label => Assert.Contains($"/instance: \"{name}\"", label, StringComparison.Ordinal));
    }

    [HelmTheory]
    [InlineData(40, "")]
    [InlineData(24, "events")]
    public async Task Only_a_cluster_that_exists_gets_a_shortened_name(int lengthMax, string alias)
    {
        var (chart, scope, suffix) = alias.Length == 0 ? (Helm.Chart, "", "") : (await ParentAsync(alias), $"{alias}.", $"-{alias}");
        var longest = new string('n', lengthMax);
        await AssertNamedAsync(longest + suffix, longest);
        await AssertNamedAsync(longest + suffix, longest + "1", "--is-upgrade", "--set", $"{scope}networkPolicy.namespaces={{shop}}");
        await AssertNamedAsync(longest + suffix, longest + "1", "--set", $"{scope}allowShortenedName=true");
        await AssertNamedAsync("own", longest + "1", "--set", $"{scope}fullnameOverride=own");
        Assert.Contains(
            "Set fullnameOverride",
            (await Helm.Run("template", longest + "1", chart).TryAsync()).Errors,
            StringComparison.Ordinal
        );
        Assert.Contains("Set fullnameOverride", (await Helm.Run("template", "a.b", chart).TryAsync()).Errors, StringComparison.Ordinal);

        async Task AssertNamedAsync(string expected, string release, params string[] options) =>
            Assert.Contains(
                $"kind: StatefulSet\nmetadata:\n  name: {expected}\n",
                await Helm.Run(["template", release, chart, .. options]).OutputAsync(),
                StringComparison.Ordinal
            );
    }

    [HelmTheory]
    [InlineData("config: {log.retention.ms: @}")]
    [InlineData("topics: [{name: t, config: {retention.ms: @}}]")]
    [InlineData("groups: [{group: g, config: {share.retry.backoff.ms: @}}]")]
    public async Task A_large_number_stays_exact_or_is_refused(string values)
    {
        foreach (var number in new[] { "604800000", "9007199254740991", "9223372036854775807", "'9007199254740993'" })
            Assert.Contains(number.Trim('\''), await Render(number).OutputAsync(), StringComparison.Ordinal);
        Assert.Contains("Put it in quotes", (await Render("9007199254740993").TryAsync()).Errors, StringComparison.Ordinal);

        Tool Render(string number)
        {
            var file = Path.Combine(_folder.FullName, "values.yaml");
            File.WriteAllText(file, values.Replace("@", number, StringComparison.Ordinal));
            return Helm.Run("template", "mine", Helm.Chart, "--values", file);
        }
    }

    private async Task<string> ParentAsync(string alias)
    {
        await File.WriteAllTextAsync(
            Path.Combine(_folder.FullName, "Chart.yaml"),
            $"{{apiVersion: v2, name: shop, version: 1.0.0, dependencies: [{{name: logcluster, version: '>=0.0.0-0', alias: {alias}}}]}}"
        );
        await new Tool("cp", "-r", Helm.Chart, _folder.CreateSubdirectory("charts").FullName).RunAsync();
        return _folder.FullName;
    }
}
