namespace LogCluster.Interop.Kubernetes;

/// <summary>
/// A Kubernetes that already runs, such as kind. The tests use it only if KUBE_CONTEXT names it, and stay in namespaces that they create.
/// </summary>
/// <param name="ImageTag">The repository has the same image under the tag <c>next</c>, for upgrades.</param>
/// <param name="NodeAddress">Where this machine reaches the node ports; null if it does not.</param>
internal sealed record NamedCluster(string Context, string ImageRepository, string ImageTag, string? NodeAddress)
{
    /// <summary>The first namespace of this run, and the beginning of its others.</summary>
    public static string Namespace { get; } = $"logcluster-test-{Guid.NewGuid().ToString("N")[..6]}";

    /// <summary>For helm's <c>--set</c>.</summary>
    public string ImageValues => $"image.repository={ImageRepository},image.tag={ImageTag}";

    /// <summary>Null if no cluster is named.</summary>
    public static NamedCluster? FromEnvironment()
    {
        if (Variable("KUBE_CONTEXT") is not { } context)
            return null;
        var image = (Variable("KUBE_IMAGE") ?? "").Split(':');
        return new(context, string.Join(':', image[..^1]), image[^1], Variable("KUBE_NODE_ADDRESS"));
    }

    /// <summary>
    /// Creates the namespace, and points helm and kubectl at it. They get a copy of the context, so the user's file stays.
    /// </summary>
    public async Task EnterAsync(string kubeconfig)
    {
        Assert.True(ImageRepository.Length > 0 && !ImageTag.Contains('/', StringComparison.Ordinal), "Set KUBE_IMAGE to REPOSITORY:TAG.");
        await File.WriteAllTextAsync(
            kubeconfig,
            await Helm.Kubectl("config", "view", "--minify", "--flatten", "--context", Context).OutputAsync()
        );
        Environment.SetEnvironmentVariable("KUBECONFIG", kubeconfig);
        // These would lead helm elsewhere.
        foreach (var name in (string[])["HELM_NAMESPACE", "HELM_KUBECONTEXT", "HELM_KUBEAPISERVER"])
            Environment.SetEnvironmentVariable(name, null);
        await Helm.Kubectl("config", "set-context", "--current", "--namespace", Namespace).RunAsync();
        await Helm.Kubectl("create", "namespace", Namespace).RunAsync();
    }

    public static Task LeaveAsync() => Helm.Kubectl("delete", "namespace", Namespace).RunAsync();

    private static string? Variable(string name) => Environment.GetEnvironmentVariable(name) is { Length: > 0 } value ? value : null;
}
