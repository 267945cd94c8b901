<!-- The jars for the Java examples and tests. Download them with: mvn -f docs/examples/amqp10 -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>logcluster</groupId>
  <artifactId>jms-examples</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.qpid</groupId>
      <artifactId>qpid-jms-client</artifactId>
      <version>2.10.0</version>
    </dependency>
    <dependency>
      <groupId>org.springframework</groupId>
      <artifactId>spring-context</artifactId>
      <version>7.1.0</version>
    </dependency>
    <dependency>
      <groupId>org.springframework</groupId>
      <artifactId>spring-jms</artifactId>
      <version>7.1.0</version>
    </dependency>
  </dependencies>
  <build>
    <directory>../../../artifacts/jms</directory>
    <defaultGoal>dependency:copy-dependencies</defaultGoal>
  </build>
</project>
